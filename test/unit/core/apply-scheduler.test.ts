import { noLineage } from '../../../lib/core/model/lineage.ts'
import tape from 'tape'
import { ApplyScheduler } from '../../../lib/core/log/apply-scheduler.ts'
import type { Effect } from '../../../lib/core/model/effects.ts'
import { group, tailOf } from './groups.ts'

const timeout = 30_000
const limits = { originsMax: 2, keysMax: 10, recentKeys: { max: 10, ms: 0 }, applyBytesMax: 1000 }

function applyScheduler (applyBytesMax = 1000): ApplyScheduler {
  return new ApplyScheduler({ ...limits, applyBytesMax }, { position: 0, seeded: false, rows: [], keys: [], lineage: noLineage })
}

function firsts (effect: Effect | null): number[] {
  return effect?.type === 'apply' ? effect.groups.map(({ first }) => first) : []
}

tape('it applies whole groups, up to a position, one apply at a time', { timeout }, async (t) => {
  const tail = tailOf(group(1, 1, 2), group(1, 3), group(2, 4, 6))
  const applying = applyScheduler()
  t.equal(applying.next(tail, 0), null, 'nothing is committed')
  t.equal(applying.next(tail, 1), null, 'nor is half of a group of use')
  const first = applying.next(tail, 5)
  t.deepEqual(firsts(first), [1, 3])
  t.deepEqual([applying.applied, applying.at, applying.atRest], [0, 3, false])
  t.equal(applying.next(tail, 6), null, 'one is under way')
  t.deepEqual(applying.done(tail).map(({ first }) => first), [1, 3])
  t.deepEqual([applying.applied, applying.at, applying.atRest], [3, 3, true])
  const second = applying.next(tail, 6)
  t.deepEqual(firsts(second), [4])
  t.equal(second?.type === 'apply' && second.epoch, 2)
})

tape('the time that feeds are told is that of what is applied, also while more is being applied', { timeout }, async (t) => {
  const tail = tailOf(...[1, 2].map(first => ({ ...group(1, first), stamp: { time: 1000 + first, age: first } })))
  const applying = applyScheduler()
  const times = [1, 2].flatMap(through => {
    applying.next(tail, through)
    const during = applying.timeApplied
    applying.done(tail)
    return [during, applying.timeApplied]
  })
  t.deepEqual(times, [0, 1001, 1001, 1002])
  applying.reset({ position: 9, seeded: true, rows: [], keys: [], lineage: { stamp: { time: 1009, age: 9 }, lines: [] } })
  t.equal(applying.timeApplied, 1009, 'and that of a snapshot')
})

tape('an apply ends with the group that makes it large', { timeout }, async (t) => {
  const tail = tailOf(group(1, 1, 1, 50), group(1, 2, 2, 50), group(1, 3, 3, 500), group(1, 4, 4, 1))
  const applying = applyScheduler(100)
  t.deepEqual(firsts(applying.next(tail, 4)), [1, 2])
  applying.done(tail)
  t.deepEqual(firsts(applying.next(tail, 4)), [3], 'however large it is')
  t.ok(applying.size >= 5, 'and then the store has more time for it')
})

tape('the table and the seed mark are those of the apply that is under way; whoever asks for applied ones waits', { timeout }, async (t) => {
  const tail = tailOf(
    { epoch: 1, first: 1, entries: [{ kind: 'register', node: 'a', start: 1 }] },
    { epoch: 1, first: 2, entries: [{ kind: 'seeded', origin: 1, number: 7 }] },
    { epoch: 1, first: 3, entries: [{ kind: 'register', node: 'b', start: 1 }, { kind: 'register', node: 'c', start: 1 }] }
  )
  const applying = applyScheduler()
  const effect = applying.next(tail, 2)
  t.ok(effect?.type === 'apply' && effect.seeded)
  t.notOk(applying.seeded, 'not yet in the data')
  t.equal(applying.table.get(1)?.highest, 7)
  t.equal(applying.table.find('b', 1), undefined)

  const end = applying.atEnd(tail)
  t.equal(end.table.find('b', 1), 3, 'the end of the log is another matter')
  t.equal(end.table.get(1), undefined, 'two pushed the first out')
  t.ok(end.seeded)
  t.equal(applying.table.get(1)?.highest, 7, 'and changes nothing here')

  applying.done(tail)
  t.ok(applying.seeded)
  const last = applying.next(tail, 4)
  t.deepEqual(last?.type === 'apply' ? [...last.rows.keys()].map(id => last.rows.get(id)?.node ?? null) : [], ['b', 'c', null], 'the row that left is to be deleted')
})

tape('at the end of an empty log everything is as it was found', { timeout }, async (t) => {
  const row = { node: 'a', start: 1, highest: 3, last: 9 }
  const applying = new ApplyScheduler(limits, { position: 9, seeded: true, rows: [[5, row]], keys: [], lineage: noLineage })
  const tail = tailOf()
  tail.reset({ position: 9, epoch: 2 })
  t.ok(applying.atEnd(tail).seeded)
  t.deepEqual(applying.atEnd(tail).table.get(5), row)
})

tape('a copy puts another state in its place', { timeout }, async (t) => {
  const applying = applyScheduler()
  const tail = tailOf(group(1, 1, 2))
  applying.next(tail, 2)
  applying.done(tail)
  applying.reset({ position: 20, seeded: true, rows: [[5, { node: 'a', start: 1, highest: 3, last: 9 }]], keys: [], lineage: noLineage })
  t.deepEqual([applying.applied, applying.at, applying.atRest, applying.seeded], [20, 20, true, true])
  t.equal(applying.table.get(5)?.highest, 3)
  tail.reset({ position: 20, epoch: 4 })
  tail.append(group(4, 21))
  t.deepEqual(firsts(applying.next(tail, 21)), [21])
})
