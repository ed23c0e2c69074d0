import test from 'tape'
import { chooseParts, optionsHelp, parseOptions, UsageError } from '../../bench/options.ts'

const timeout = 30_000

test('defaults, in full and quick', { timeout }, async (t) => {
  const full = parseOptions([])
  const quick = parseOptions(['--quick'])
  t.equal(full.runs, 5)
  t.equal(quick.runs, 1)
  t.ok(quick.settings.windowMs < full.settings.windowMs)
  t.same(full.scenarios, [])
  t.equal(full.report, null)
})

test('what is said counts more than the defaults', { timeout }, async (t) => {
  const { runs, scenarios, settings } = parseOptions(['--quick', '--runs', '2', '--only', 'limits,reads', '--window-ms', '70'])
  t.equal(runs, 2)
  t.same(scenarios, ['limits', 'reads'])
  t.equal(settings.windowMs, 70)
})

test('the lineup of the comparison', { timeout }, async (t) => {
  const lineup = (args: string): unknown => parseOptions(args.split(' ')).lineup
  t.same(lineup('--only compare'), { rows: [], with: null, against: ['6b4f04a'] })
  t.same(lineup('--against a --against b,c'), { rows: [], with: null, against: ['a', 'b', 'c'] })
  t.same(lineup('--rows put-1,idle --with etcd'), { rows: ['put-1', 'idle'], with: ['etcd'], against: [] })
  const { scenarios, runs, out } = parseOptions(['--rows', 'idle'])
  t.same([scenarios, runs], [['compare'], 1], 'it runs alone, and once')
  t.match(out, /\.tmp/, 'and leaves the committed results alone')
})

test('--parts narrows the scenarios whose parts it names', { timeout }, async (t) => {
  const scenarios = [{ parts: ['http-1', 'http-16', 'trips'] }, { parts: ['done'] }, {}]
  const chosen = (names: string) => chooseParts(scenarios, parseOptions(['--parts', names]).lineup)
  t.same(chosen('http'), [['http-1', 'http-16'], ['done'], []])
  t.same(chosen('trips,http-1'), [['http-1', 'trips'], ['done'], []])
  t.throws(() => chosen('trip'), /no part is called "trip".*trips/)
})

test('what makes no sense is refused', { timeout }, async (t) => {
  for (const args of [['--runs', '0'], ['--runs', 'x'], ['--window-ms', '1.5'], ['--windowMs', '1'], ['puts'], ['--only', 'reads', '--against', 'HEAD']]) {
    t.throws(() => parseOptions(args), UsageError, args.join(' '))
  }
})

test('every setting is in the help', { timeout }, async (t) => {
  t.match(optionsHelp, /--catch-up-megabytes N/)
  t.match(optionsHelp, /--window-ms N/)
})
