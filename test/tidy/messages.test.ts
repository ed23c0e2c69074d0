import { readFileSync } from 'node:fs'
import test from 'tape'

const timeout = 30_000

/** Each message, as `spec/messages.md` has it: the cells of its row. */
function readTable (): Map<string, string[]> {
  const rows = readFileSync('spec/messages.md', 'utf8').split('\n').map((line) => line.split('|').slice(1).map((cell) => cell.trim()))
  return new Map(rows.filter(([name = '', from]) => /^[A-Z ]+$/.test(name) && from !== '').map(([name = '', ...cells]) => [name.replace(' ', ''), cells]))
}

test('spec/messages.md has each message, with the files that send and take it', { timeout }, async (t) => {
  const source = readFileSync('lib/core/model/messages.ts', 'utf8')
  const types = new Set([...source.matchAll(/readonly type: '(\w+)'/g)].map(([, type = '']) => type))
  const table = readTable()
  t.ok(types.size > 30, 'there are messages')
  t.deepEqual([...table.keys()].sort(), [...types].map((type) => type.toUpperCase()).sort())

  for (const type of types) {
    const [, , , senders = '', takers = ''] = table.get(type.toUpperCase()) ?? []
    const read = (name: string): string => readFileSync(`lib/core/${name.replaceAll('`', '')}`, 'utf8')
    for (const name of senders.split(', ')) t.ok(read(name).includes(`type: '${type}'`), `${name} sends ${type}`)
    const takes = new RegExp(`(on${type}|onRelayed) \\(|type: .*'${type}'|case '${type}'`, 'i')
    for (const name of takers.split(', ')) t.ok(takes.test(read(name)), `${name} takes ${type}`)
  }
})
