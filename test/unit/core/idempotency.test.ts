import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { noLineage } from '../../../lib/core/model/lineage.ts'
import tape from 'tape'
import { ApplyScheduler } from '../../../lib/core/log/apply-scheduler.ts'
import type { Entry } from '../../../lib/core/model/entry.ts'
import { digestOf, keyRowOf, IdempotencyTable } from '../../../lib/core/model/idempotency.ts'
import { bytes } from '../../support/core-disk.ts'
import { tailOf } from './groups.ts'

const timeout = 30_000

function write (key: string, body = key): Entry {
  return { kind: 'write', origin: 1, number: 1, body: bytes(body), key }
}

tape('the table of keys has what was written under a key', { timeout }, async (t) => {
  const table = new IdempotencyTable(10)
  table.take(5, write('one'))
  table.take(6, write(''))
  table.take(7, { kind: 'write', origin: 1, number: 2, body: bytes('x') })
  table.take(8, { kind: 'skip', origin: 1, number: 3, reason: 'repeated' })
  table.take(9, write('two', 'other'))
  t.deepEqual([...table.entries()], [[5, { key: 'one', digest: digestOf(bytes('one')) }], [9, { key: 'two', digest: digestOf(bytes('other')) }]])
  t.deepEqual(table.get('one'), { position: 5, digest: digestOf(bytes('one')), at: 0 })
  t.equal(table.get(''), undefined, 'none is no key')
  t.equal(table.get('three'), undefined)
  t.equal(keyRowOf(write('')), null)
  t.notEqual(digestOf(bytes('one')), digestOf(bytes('two')))
})

tape('it keeps the last of them', { timeout }, async (t) => {
  const table = new IdempotencyTable(2)
  const gone: number[] = []
  for (const [i, key] of ['a', 'b', 'c', 'd'].entries()) table.take(10 * (i + 1), write(key), gone)
  t.deepEqual(gone, [10, 20])
  t.deepEqual([...table.entries()].map(([position]) => position), [30, 40])
  t.equal(table.get('a'), undefined)

  t.deepEqual([...table.entries(1)], [[40, { key: 'd', digest: digestOf(bytes('d')) }]])
  t.deepEqual([...table.entries(9)], [...table.entries()])

  // Of rows that are left over, the newest count.
  const recovered = new IdempotencyTable(2, [[10, { key: 'a', digest: 1 }], [20, { key: 'b', digest: 2 }], [30, { key: 'c', digest: 3 }]])
  t.deepEqual(recovered.excess, [10])
  t.deepEqual([...recovered.entries()].map(([position]) => position), [20, 30])
})

tape('it keeps recent ones beside these, up to a number', { timeout }, async (t) => {
  const recent = { max: 5, ms: 1600 }
  const table = new IdempotencyTable(2, [], recent)
  let position = 0
  const take = (now: number, among = table): number[] => {
    const gone: number[] = []
    among.take(++position, write(`key ${position}`), gone, now)
    return gone
  }
  t.deepEqual([0, 99, 100, 1000].flatMap(now => take(now)), [])
  t.deepEqual(take(1599), [], 'the first is recent')
  t.deepEqual(take(1599), [1], 'there are as many as may be')
  t.deepEqual(take(1700), [2, 3])
  t.deepEqual(take(9999), [4, 5, 6], 'two stay, however old they are')
  t.deepEqual([...table.entries()].map(([position]) => position), [7, 8])

  // How old they are is not stored.
  const recovered = new IdempotencyTable(2, [...table.entries(), [9, { key: 'i', digest: 1 }], [10, { key: 'j', digest: 1 }]], recent)
  position = 10
  t.deepEqual(recovered.excess, [])
  t.deepEqual([take(0, recovered), take(1599, recovered)], [[], [7]], 'after a restart they count as new')
  t.deepEqual(take(1600, recovered), [8, 9, 10, 11])
})

tape('after a rush, old ones leave bit by bit', { timeout }, async (t) => {
  const table = new IdempotencyTable(10, [], { max: 1000, ms: 1600 })
  for (let i = 1; i <= 500; i++) table.take(i, write(`key ${i}`))
  let position = 500
  const left = (): number => {
    const gone: number[] = []
    table.take(++position, write(`key ${position}`), gone, 5000)
    return gone.length
  }
  t.deepEqual([left(), left()], [8, 8])
  for (let i = 0; i < 100; i++) left()
  t.equal(left(), 0)
  t.deepEqual([...table.entries()].map(([position]) => position).slice(0, 2), [501, 502], 'those that are recent')
})

tape('a full table takes a key as fast as one that fills', { timeout }, async (t) => {
  const max = 2 ** 16
  const table = new IdempotencyTable(10, [], { max, ms: Infinity })
  let position = 0
  const fill = (): number => {
    const before = process.cpuUsage()
    for (let i = 0; i < max; i++) table.take(++position, write(`key ${position}`))
    return process.cpuUsage(before).user
  }
  const filling = fill()
  const full = fill()
  t.equal([...table.entries()].length, max)
  t.ok(full < 6 * filling, `${Math.round(full / 1000)} ms, and ${Math.round(filling / 1000)} before`)
})

tape('keys that were dropped take no memory', { timeout }, async (t) => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const table = new IdempotencyTable(Infinity)
  const body = bytes('x')
  const fill = (from: number, to: number): number => {
    for (let position = from; position < to; position++) {
      table.take(position, { kind: 'write', origin: 1, number: position, body, key: `key ${position}` })
      if (position % 100 === 0) table.drop(position)
    }
    collect()
    return process.memoryUsage().heapUsed
  }
  const before = fill(1, 1000)
  const mebibytes = (fill(1000, 200_000) - before) / 2 ** 20
  t.ok(mebibytes < 10, `${mebibytes} MiB`)
})

tape('a coordinator knows the keys of all of its log', { timeout }, async (t) => {
  const applying = new ApplyScheduler({ originsMax: 10, keysMax: 1, recentKeys: { max: 1, ms: 0 }, applyBytesMax: 1000 }, { position: 0, seeded: false, rows: [], keys: [], lineage: noLineage })
  const tail = tailOf({ epoch: 1, first: 1, entries: [write('applied')] }, { epoch: 1, first: 2, entries: [write('inherited')] })
  applying.next(tail, 1)
  const { keys } = applying.atEnd(tail)
  keys.take(3, write('its own'))
  const positions = (): unknown[] => ['applied', 'inherited', 'its own', 'new'].map(key => keys.get(key)?.position)
  t.deepEqual(positions(), [1, 2, 3, undefined])

  applying.done(tail)
  applying.next(tail, 2)
  t.deepEqual(positions(), [undefined, 2, 3, undefined], 'what the table has forgotten')
  keys.drop(2)
  t.deepEqual(positions(), [undefined, 2, 3, undefined], 'it need not have twice what the table has')
  t.deepEqual([...keys.entries()].map(([position]) => position), [3])
})

tape('it is the same after a restart, whatever deletions a power cut has taken', { timeout }, async (t) => {
  const log = ['a', 'b', 'c', 'd', 'a', 'e', 'b', 'f']
  const right = new IdempotencyTable(3)
  const gone: number[] = []
  log.forEach((key, i) => { right.take(i + 1, write(key), gone) })
  t.deepEqual(gone, [1, 2, 3, 4, 5])

  for (let lost = 0; lost < 2 ** gone.length; lost++) {
    const left = gone.filter((_, i) => (lost & 2 ** i) !== 0)
    const rows = log.map((key, i) => [i + 1, { key, digest: digestOf(bytes(key)) }] as const)
    const recovered = new IdempotencyTable(3, rows.filter(([position]) => position > 5 || left.includes(position)))
    t.deepEqual([...recovered.entries()], [...right.entries()], `with the rows ${left.join(' ')} left over`)
    t.deepEqual([...recovered.excess].sort(), left, 'they leave again')
  }
})
