import test from 'tape'
import { fitTable, formatTable, wrap } from '../../../../lib/tools/command/text-table.ts'

const timeout = 10_000

test('columns are straight in any alphabet, and no letter is cut in two', { timeout }, async (t) => {
  const rows = [['東京', 1], ['Zu\u0308rich', 20], ['서울 🚀', null]] as const
  const lines = (widthMax?: number): string[] => formatTable(['node', 'lacks'], rows, widthMax).split('\n')
  t.deepEqual(lines(), ['node     lacks', '東京         1', 'Zu\u0308rich      20', '서울 🚀  -'])
  t.deepEqual(lines(6), ['node  ', '東京  ', 'Zu\u0308rich', '서울 '])
})

test('signs of East Asian scripts and emoji have their width', { timeout }, async (t) => {
  for (const [name, width] of [['ＤＢ１', 6], ['サーバー・一。', 14], ['ｻｰﾊﾞ', 4], ['❤️🇯🇵', 4]] as const) {
    t.equal(formatTable(['', ''], [[name, 'x'], ['', 'x']]).split('\n')[2]?.indexOf('x'), width + 2, name)
  }
})

test('a table that must fit wraps its text, and then gives up its columns', { timeout }, async (t) => {
  const rows = [['db1', 'live, but writes there wait', 12], ['東京', 'not connected', null]] as const
  const lines = (widthMax: number): string[] => fitTable(['node', 'state', 'lacks'], rows, widthMax).split('\n')
  t.deepEqual(lines(40), formatTable(['node', 'state', 'lacks'], rows).split('\n'))
  t.deepEqual(lines(30), ['node  state              lacks', 'db1   live, but writes      12', '      there wait', '東京  not connected      -'])
  t.deepEqual(lines(24), ['db1', '  state: live, but', '    writes there wait', '  lacks: 12', '東京', '  state: not connected'])
  t.deepEqual(wrap('gone for 12 s or 3 hours', 12), ['gone for', '12 s or 3', 'hours'], 'a unit stays with its number')
  t.deepEqual(wrap('東京東京東京 a', 5, ' '), ['東京', ' 東京', ' 東京', ' a'], 'a long word is broken between letters')
})
