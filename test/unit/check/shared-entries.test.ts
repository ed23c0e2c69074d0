import test from 'tape'
import { checkSerializability } from '../../support/check/serializability.ts'
import { splitSharedEntries } from '../../support/check/shared-entries.ts'
import { HistoryBuilder, logOf } from './history-builder.ts'

function verdictOf ({ operations }: HistoryBuilder, changes: Record<string, string>, clients = 2): string {
  const log = splitSharedEntries(operations, logOf(changes).map(entry => ({ ...entry, clients })), ['x', 'y'])
  return checkSerializability(operations, { log }).verdict
}

test('the transactions of several clients may share an entry of the log', { timeout: 60_000 }, async t => {
  const first = (): HistoryBuilder => new HistoryBuilder().transaction('a', [1, 4], { x: null }, { x: 'a', y: 'a' })
  const last = { x: 'b', y: 'b' }
  const whole = first().transaction('b', [2, 5], { x: 'a' }, last)
  const partial = first().transaction('b', [2, 5], { x: 'a' }, { x: 'b' })
  t.equal(verdictOf(whole, last), 'ok', 'the first is overwritten')
  t.equal(verdictOf(partial, { x: 'b', y: 'a' }), 'ok', 'a part of the first remains')
  t.equal(verdictOf(whole, last, 1), 'violation', 'the entry has one receipt')
  t.equal(verdictOf(partial, { x: 'b' }), 'violation', 'a write is lost')
  t.equal(verdictOf(first().transaction('b', [2, 5], { x: null }, { x: 'b' }), { x: 'b', y: 'a' }), 'violation', 'both have read the old value')
  t.equal(verdictOf(first().transaction('b', [6, 7], { x: 'a' }, last), last), 'violation', 'the first ended before the second began')
})
