/** A copy is no evidence until an independent member has agreed with it. See `spec/scrub.md`, "Unconfirmed copies". */
import test from 'tape'
import { unconfirmedKey } from '../../lib/store/layout.ts'
import { toText } from '../../lib/tools/sim/disk.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { MachineOptions, SimMachine } from '../../lib/tools/sim/index.ts'
import { damage, replicaOf } from './harness/damage.ts'
import { seedsOr } from '../support/seeds.ts'

const timeout = 120_000

function isMarked ({ disk }: SimMachine): boolean { return disk.get(toText(unconfirmedKey)) !== undefined }

/** A ready cluster that holds one key, and the errors about data that its machines have emitted. `w` is a witness. */
async function scene (names: string, options: MachineOptions = {}, seed = 1) {
  const replicator = { consistency: 'strong', minConsensus: 0, ...options } as const
  const cluster = new SimCluster({ seed, names: [...names], replicator, replicators: { w: { role: 'witness' } } })
  const errors = new Set<string>()
  const watch = (machine: SimMachine): void => {
    machine.onError = ({ code }: Error & { code?: string }) => {
      if (/DAMAGED|MAJORITY|DIVERGED|INTERNAL/.test(String(code))) errors.add(`${machine.name} ${code}`)
    }
  }
  cluster.machines.forEach(watch)
  const reach = async (what: string, condition: () => boolean): Promise<void> => {
    if (!await cluster.run(condition, 60_000)) throw new Error(`Not reached: ${what}`)
  }
  cluster.start()
  await reach('a cluster', () => cluster.ready)
  const [a, b] = cluster.machines as [SimMachine, SimMachine]
  await cluster.until(a.db.put('key', 'good'))
  const pass = (ms: number): Promise<boolean> => cluster.run(() => false, ms)
  await pass(3000)
  const add = (name: string): SimMachine => {
    const machine = cluster.addMachine(name, ['a'])
    watch(machine)
    machine.start()
    return machine
  }
  const ready = (machine: SimMachine) => reach(`${machine.name} is ready`, () => machine.replicator.status === 'ready')
  const stop = async (machine: SimMachine): Promise<void> => {
    await cluster.until(machine.db.close())
    machine.kill()
    await pass(500)
  }
  const blamed = (): string[] => [...errors].filter(error => error.endsWith('DAMAGED'))
  return { cluster, a, b, errors, blamed, reach, pass, add, ready, stop }
}

test('copies of a damaged member do not outvote one that was away, also after restarts', { timeout }, async t => {
  for (const [seed, names] of ['c', 'cd', 'cd', 'cde'].entries()) {
    const { cluster, a, b, errors, blamed, reach, pass, add, ready, stop } = await scene('abw', {}, seed)
    const good = replicaOf(b)
    await stop(b)
    damage(a, 'lose', 'key')
    const copies: SimMachine[] = []
    for (const name of names) {
      copies.push(add(name))
      await ready(cluster.machine(name))
    }
    for (const copy of copies) {
      copy.cutPower()
      copy.start()
      await ready(copy)
    }
    await pass(5000)
    b.start()
    await ready(b)
    for (const { replicator } of [a, b, ...copies]) {
      const { damagedKeys, disputedKeys } = await cluster.until(replicator.scrub())
      t.same([damagedKeys, disputedKeys], [0, 1], `with the copies ${names}, the key is disputed`)
    }
    t.same([replicaOf(b), blamed(), copies.every(isMarked)], [good, [], true])
    t.ok(errors.has('b LEVEL_NO_MAJORITY'))

    await cluster.until(b.db.put('key', 'good'))
    await reach('a write ends the dispute, and the copies are confirmed', () => !copies.some(isMarked))
  }
})

test('an unconfirmed copy does not help a further copy to overrule a member', { timeout }, async t => {
  for (const seed of seedsOr(1, 3)) {
    const { a, b, errors, reach, add, ready, stop } = await scene('abw', {}, seed)
    await stop(b)
    damage(a, 'flip', 'key')
    await ready(add('c'))
    b.start()
    await ready(b)
    const d = add('d')
    await reach('an outcome', () => errors.has('d LEVEL_DIVERGED') || d.replicator.status === 'ready')
    t.ok(errors.has('d LEVEL_DIVERGED'), 'it is still one against one')
  }
})

test('a member that returns confirms a copy in the background, which then votes', { timeout }, async t => {
  const { cluster, a, b, blamed, reach, pass, add, ready, stop } = await scene('abw', { scrubIntervalMs: Infinity })
  await stop(b)
  const c = add('c')
  await ready(c)
  await pass(30_000)
  t.same([isMarked(c), await cluster.until(c.db.get('key'))], [true, 'good'], 'it serves meanwhile')

  damage(a, 'flip', 'key')
  b.start()
  await reach('the confirmation, and the repair that it allows', () => blamed().length > 0)
  t.same([isMarked(c), blamed(), replicaOf(a)], [false, ['a LEVEL_DAMAGED'], replicaOf(b)])
})

test('copies confirm one another once no other holder is left', { timeout }, async t => {
  const { cluster, a, b, errors, reach, add, ready, stop } = await scene('abw')
  await stop(b)
  const copies = [add('c'), add('d')]
  for (const copy of copies) await ready(copy)
  t.ok(copies.every(isMarked))
  await cluster.until(a.replicator.removePeer('b', { force: true }))
  await reach('the confirmation', () => !copies.some(isMarked))
  t.same([...errors], [])
})

test('a cluster that grows from one node repairs any of its members', { timeout }, async t => {
  const { cluster, a, pass, add, ready } = await scene('a')
  for (const machine of [add('b'), add('c')]) await ready(machine)
  await pass(3000)
  for (const machine of cluster.machines) {
    damage(machine, 'flip', 'key')
    t.equal((await cluster.until(a.replicator.scrub())).repairedKeys, 1, machine.name)
  }
})
