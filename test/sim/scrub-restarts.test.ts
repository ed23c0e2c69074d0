import tape from 'tape'
import type { RepairJournal } from '../../lib/node/scrub/journal.ts'
import type { Kernel } from '../../lib/replicator/kernel/kernel.ts'
import { kernelOf } from '../../lib/replicator/kernel/kernel.ts'
import { localKey, expiryIndexRange } from '../../lib/store/layout.ts'
import { HIDDEN } from '../../lib/store/keys.ts'
import { toText } from '../../lib/tools/sim/disk.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { errorCode } from '../support/toolkit.ts'
import { damage, replicaOf } from './harness/damage.ts'
import { keyAt, scene } from './harness/scrub-scene.ts'

const timeout = 120_000
const manual = { scrubIntervalMs: Infinity }
const decoder = new TextDecoder()

async function listed (entries: ReturnType<RepairJournal['entries']>) {
  const lines: string[] = []
  for (;;) {
    const { done, value } = await entries.next()
    if (done === true) return { lines, ...value }
    lines.push(`${value.kind} ${decoder.decode(value.key)} ${value.kind === 'value' ? decoder.decode(value.value) : ''}`)
  }
}

function localRecordsOf ({ disk }: SimMachine): number { return disk.range(toText(localKey(0)), toText(HIDDEN)).length }

/** Has `c` lose most of 2 MB, and stops when the first step of its repair is written. */
async function repairBegun () {
  const built = await scene({ ...manual, readTimeoutMs: 60_000 }, { keys: 200, valueBytes: 10_000 })
  const { cluster, c, until } = built
  // Without an orderly stop, a later start would replay the keys from the log, and so undo the damage.
  await until(c.db.close())
  c.kill()
  c.start()
  await cluster.run(() => cluster.ready)
  for (let i = 5; i < 200; i++) damage(c, 'lose', keyAt(i))
  const scrubbing = errorCode(c.replicator.scrub())
  if (!await cluster.run(() => c.replicator.stats().scrub.repairedKeys > 0)) throw new Error('No repair has begun')
  return { ...built, scrubbing }
}

tape('a node under repair answers nothing until all its data are back', { timeout }, async t => {
  const { c, until, value } = await repairBegun()
  t.equal(await until(c.db.get('k199')), value)
  t.equal(c.replicator.stats().scrub.repairedKeys, 195)
})

tape('a repair goes on after a crash, and the node answers nothing before', { timeout }, async t => {
  const { cluster, a, c, until, value } = await repairBegun()
  const before = c.replicator.stats().scrub.repairedKeys
  c.cutPower()
  c.start()
  await until(c.db.open())
  t.notSame(replicaOf(c), replicaOf(a), 'the start has not undone the damage')
  t.throws(() => c.db.getSync('k199'), /cannot be read/)
  t.equal(await until(c.db.get('k199')), value)
  t.same(replicaOf(c), replicaOf(a))
  t.ok(await cluster.run(() => cluster.ready))
  t.equal(localRecordsOf(c), 1, 'the record of the repair is deleted, and lost keys leave only their count')
  const { repairs, repairedKeys } = c.replicator.stats().scrub
  t.same([repairs?.keys, before + repairedKeys], [195, 195], 'each key is counted once')
})

tape('a repair waits for the member that can decide its keys', { timeout }, async t => {
  const { a, b, c, until, pass, value } = await repairBegun()
  b.kill()
  await pass(20_000)
  t.same([c.replicator.stats().scrub.repairing, c.replicator.status], [true, 'notready'])
  b.start()
  t.equal(await until(c.db.get('k199')), value)
  t.same(replicaOf(c), replicaOf(a))
})

tape('a repair keeps what it overwrites: across a restart, out of copies, and until a purge', { timeout }, async t => {
  const { cluster, a, c, until } = await scene(manual)
  damage(c, 'flip', 'k001')
  damage(c, 'add', 'k001x')
  damage(c, 'lose', 'k002')
  damage(c, 'addExpiry', 'k003')
  await until(a.replicator.scrub())
  c.kill()
  c.start()
  await cluster.run(() => cluster.ready)
  damage(c, 'flip', 'k009')
  await until(a.replicator.scrub())
  t.same(await until(listed((kernelOf(c.replicator) as Kernel).overwritten())), {
    lines: ['value k001 rvvvvvvvvv', 'value k001x foreign', 'expiry k003 ', 'value k009 rvvvvvvvvv'],
    dropped: 0,
    unreadable: 0
  })

  const d = cluster.addMachine('d', ['c'], { role: 'observer' })
  d.start()
  await cluster.run(() => d.replicator.status === 'ready')
  t.same([replicaOf(d), localRecordsOf(d), localRecordsOf(c)], [replicaOf(a), 0, 3])
  await until(c.replicator.release({ purge: true, force: true }))
  t.equal(localRecordsOf(c), 0)
})

tape('repairs are reported across restarts, until they are acknowledged or 30 days old', { timeout }, async t => {
  const { cluster, a, c, until } = await scene(manual)
  const repair = async (key: string): Promise<void> => {
    damage(c, 'flip', key)
    await until(a.replicator.scrub())
  }
  const keysAfterPowerCut = async (): Promise<number | undefined> => {
    c.cutPower()
    c.start()
    await cluster.run(() => cluster.ready)
    return c.replicator.stats().scrub.repairs?.keys
  }
  await repair('k001')
  t.equal(await keysAfterPowerCut(), 1)
  await repair('k002')
  t.equal(await until(a.replicator.acknowledgeDamage()), 0, 'another node cannot end it')
  t.equal(await keysAfterPowerCut(), 2)
  t.equal(await until(c.replicator.acknowledgeDamage()), 1)
  t.same([c.replicator.stats().scrub.repairs, await keysAfterPowerCut()], [null, undefined])
  await repair('k003')
  t.equal(c.replicator.stats().scrub.repairs?.keys, 1)
  c.jumpClock(30 * 86_400_000)
  t.equal(c.replicator.stats().scrub.repairs, null)
})

tape('a scrub that takes longer than the time between restarts ends, and is remembered', { timeout }, async t => {
  const options = { scrubIntervalMs: 60_000, scrubBytesPerSecond: 65_536 }
  const { cluster, a, c, until, pass } = await scene(options, { keys: 250, valueBytes: 10_000 })
  const deploy = async (): Promise<void> => {
    for (const machine of cluster.machines) {
      await until(machine.db.close())
      machine.kill()
      machine.start()
      await cluster.run(() => cluster.ready)
    }
  }
  const checkedAt = (): Array<number | null> => cluster.machines.map(({ replicator }) => replicator.stats().scrub.checkedAt)
  damage(c, 'flip', 'k249')
  // A pass takes 40 s.
  for (let i = 0; i < 12 && checkedAt().includes(null); i++) {
    await pass(15_000)
    await deploy()
  }
  t.same(replicaOf(c), replicaOf(a))
  t.notOk(checkedAt().includes(null), 'each member has had a whole pass, and knows that after a restart')
})

tape('a restart does not reset overdue', { timeout }, async t => {
  const { a, b, c, pass } = await scene({ scrubIntervalMs: 10_000 })
  await pass(4000)
  const { checkedAt } = a.replicator.stats().scrub
  for (const machine of [b, c]) machine.kill()
  for (let i = 0; i < 4; i++) {
    await pass(5000)
    a.kill()
    a.start()
  }
  await pass(500)
  const { scrub } = a.replicator.stats()
  t.same([scrub.overdue, scrub.last, typeof checkedAt, scrub.checkedAt !== null], [true, null, 'number', true])
  t.equal(scrub.overdueFromEarlierRun, true)
  await pass(20_000)
  t.same([a.replicator.stats().scrub.overdue, a.replicator.stats().scrub.overdueFromEarlierRun], [true, undefined])
})

tape('a scrub restores the expiry index, so that keys and locks still end', { timeout }, async t => {
  for (const names of ['a', 'abc']) {
    const { cluster, a, errors, until, pass } = await scene(manual, { names })
    await until(a.db.put('ttl', 'x', { ttlMs: 2000 }))
    await until(a.db.put('owned', 'x', { ephemeral: true }))
    await pass(500)
    for (const { disk } of cluster.machines) {
      disk.sync(disk.write(disk.range(toText(expiryIndexRange[0]), toText(expiryIndexRange[1])).map(([key]) => ({ key, value: null }))))
    }
    await pass(5000)
    t.equal(await until(a.db.get('ttl')), 'x', 'nothing finds the key')
    await until(a.replicator.scrub())
    await pass(3000)
    t.equal(await until(a.db.get('ttl')), undefined)
    t.same(errors.sort(), [...names].map(name => `${name} LEVEL_DAMAGED`))
    a.kill()
    a.start()
    await pass(30_000)
    t.equal(await until(a.db.get('owned')), undefined)
  }
})
