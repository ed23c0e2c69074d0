import test from 'tape'
import { HIDDEN } from '../../../lib/store/keys.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import { judgeClaims } from '../../sim/checkers/client-claims.ts'
import type { LogEntry } from '../../support/check/history.ts'
import { HistoryBuilder, logOf } from './history-builder.ts'

function rulesOf ({ operations }: HistoryBuilder, log: LogEntry[]): string[] {
  return judgeClaims({ history: operations, puts: [], increments: [], feeds: [] }, log).map(problem => problem.split(':')[0] as string)
}

test('each acknowledged write of a register has to be in the log', { timeout: 60_000 }, async t => {
  const first = (): HistoryBuilder => new HistoryBuilder().put('a', [1, 2], 'r0', 'a')
  const log = logOf({ r0: 'a' })
  t.deepEqual(rulesOf(first(), log), [], 'nothing is lost')
  t.deepEqual(rulesOf(first().put('b', [3, 4], 'r0', 'b', 'unknown'), log), [], 'a put with an unknown outcome may be missing')
  t.deepEqual(rulesOf(first().put('b', [3, 4], 'r0', 'b'), log), ['lost-write'], 'nobody reads a lost put')
  t.deepEqual(rulesOf(first().put('b', [3, 4], 'r0', 'b').get('b', [5, 6], 'r0', 'a'), log), ['lost-write'], 'a later read has the old value')
  t.deepEqual(rulesOf(first().batch('b', [3, 4], { r0: 'b', r1: 'b' }), log), ['lost-write'], 'a batch is lost')
  t.deepEqual(rulesOf(first().transaction('b', [3, 4], { r0: 'a' }, { r1: 'b' }), log), ['lost-write'], 'a transaction is lost')
  t.deepEqual(rulesOf(first().del('b', [3, 4], 'r0'), log), ['log-order'], 'a deletion is lost')
})

test('a write that another client overwrites in the same entry is not lost', { timeout: 60_000 }, async t => {
  const receipt = (digit: string): Record<string, string> => ({ [`${toText(HIDDEN)}c${digit.repeat(32)}/0`]: '' })
  const history = new HistoryBuilder()
    .transaction('a', [1, 4], { r0: null }, { r0: 'a' })
    .transaction('b', [2, 5], { r1: null }, { r0: 'b' })
  t.deepEqual(rulesOf(history, logOf({ r0: 'b', ...receipt('a'), ...receipt('b') })), [], 'both clients have a receipt')
  t.deepEqual(rulesOf(history, logOf({ r0: 'b', ...receipt('b') })), ['lost-write'], 'only the second has one')
})
