/**
 * The real exchange on simulated machines: one cluster and three single nodes, under kills, power cuts, restores,
 * clones, truncated logs, wrong clocks, and deltas that come late, twice, in part, or in segments.
 *
 * Each write is a transaction that also puts a note: which key, and which puts it saw there. `merge` keeps all
 * concurrent puts. So the data of a site tell what it has seen, and what it must hold.
 */
import test from 'tape'
import { sleep } from '../../lib/base/wait.ts'
import { Counters, Sets } from '../../lib/add-ons/exchange/data-types.ts'
import { isFull } from '../../lib/add-ons/exchange/model/delta.ts'
import { isConsistent } from '../../lib/add-ons/exchange/model/head.ts'
import { covers } from '../../lib/add-ons/exchange/model/vector.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { Delta, Running } from '../support/sites.ts'
import { carry, carrySome, deliver, exported, outrunLog, runSite } from '../support/sites.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'
import { isQuick, scaled } from '../support/tier.ts'
import { seededStore } from './harness/seeded-store.ts'

const KEYS = Array.from({ length: 8 }, (_, i) => `k${i}`)
const TRIO = ['a1', 'a2', 'a3']
const SINGLES = ['b', 'c', 'd']
/** What a call may end with while machines fail. */
const passing = /^LEVEL_(TIMEOUT|IN_DOUBT|CONFLICT|REPLICATOR_CLOSED|WITHDRAWN|CONSENSUS_UNREACHABLE|INCOMPLETE|ABORTED)$/

type Note = { key: string, isPut: boolean, saw: string[] }
const seen = { full: 0, large: 0, pending: 0, compared: 0, checks: 0, continued: 0, restores: 0 }

function violationIn (entries: Array<[string, string]>): string | null {
  const data = new Map(entries)
  const notes = entries.filter(([key]) => key.startsWith('note/')).map(([key, note]) => [key.slice(5), JSON.parse(note)] as [string, Note])
  const replaced = new Set(notes.flatMap(([, { saw }]) => saw))
  for (const id of replaced) if (!data.has(`note/${id}`)) return `has an effect of ${id} before that`
  for (const key of KEYS) {
    const expected = notes.filter(([id, note]) => note.key === key && note.isPut && !replaced.has(id)).map(([id]) => id)
    if ((data.get(key) ?? '') !== expected.sort().join()) return `${key} is ${data.get(key)}, not ${expected}`
  }
  return null
}

async function run (seed: number): Promise<string[]> {
  const cluster = new SimCluster({
    seed,
    names: [...TRIO, ...SINGLES],
    peers: Object.fromEntries([...TRIO.map(name => [name, TRIO.filter(other => other !== name)]), ...SINGLES.map(name => [name, []])]),
    replicator: { name: undefined, logBytesMax: 65_536, failureTimeoutMs: 1000, writeTimeoutMs: 3000, readTimeoutMs: 3000 },
    replicators: Object.fromEntries(TRIO.map(name => [name, { minConsensus: 1 }])),
    disk: { ...seededStore(seed), snapshots: seed % 4 !== 0 }
  })
  const { world, machines } = cluster
  const random = world.random.fork()
  const [batchKeys, keepMs] = [random.pick([2, 5, 50]), random.pick([1, 300, 1e9])]
  const running = new Map<SimMachine, Running>()
  const violations: string[] = []
  /** By site: the writes that were acknowledged there, and that no restore has taken back. */
  const acknowledged = new Map(['a', ...SINGLES].map(site => [site, new Set<string>()]))
  const [mail, images]: [Delta[], Array<{ image: ReturnType<SimMachine['image']>, ids: Set<string> }>] = [[], []]
  const deleting = new Set<string>()
  let [writes, increments] = [0, 0]

  const fail = (error: any) => { if (!passing.test(error?.code)) violations.push(String(error?.stack)) }
  const stop = (machine: SimMachine) => {
    for (const error of running.get(machine)?.errors ?? []) fail(error)
    running.delete(machine)
  }
  const begin = (machine: SimMachine) => {
    machine.start()
    if (running.has(machine)) return
    const merge = (_key: string, values: string[]) => values.sort().join()
    running.set(machine, runSite(machine.replicator, { site: machine.name[0], lt: 'x', keepMs, merge }, batchKeys, head => { seen.pending += head.lists.pending.count }))
  }
  const write = async ({ name, replicator }: SimMachine) => {
    const [id, key, isPut] = [`${name}.${++writes}`, random.pick(KEYS), random.chance(0.6)]
    const ids = acknowledged.get(name[0]!)!
    await replicator.transaction(async tx => {
      const saw = (await tx.get(key))?.split(',') ?? []
      await tx.batch([isPut ? { type: 'put', key, value: id } : { type: 'del', key }])
      await tx.put(`note/${id}`, JSON.stringify({ key, isPut, saw }))
    })
    ids.add(id)
  }
  const typesOf = ({ db }: SimMachine, { site, scope }: Running) => {
    const host = { db, scope, edit: site.edits.add.bind(site.edits) }
    return { counters: new Counters(host, db), sets: new Sets(host, db) }
  }
  /** Each increment adds a base-4 digit of its own, so a sum tells which ones it has, and one that counts twice shows. */
  const count = async (machine: SimMachine, own: Running) => {
    const [number, ids] = [increments++, acknowledged.get(machine.name[0]!)!]
    await typesOf(machine, own).counters.increment('count', 4 ** number)
    ids.add(`count ${number}`)
  }
  /** Each element is added once, and perhaps deleted by a site that has it. */
  const changeSet = async (machine: SimMachine, own: Running) => {
    const [{ sets }, ids, added] = [typesOf(machine, own), acknowledged.get(machine.name[0]!)!, `e${++writes}`]
    const [element] = random.chance(0.5) ? await sets.values('set') : []
    if (element !== undefined) deleting.add(element)
    await (element === undefined ? sets.add('set', added) : sets.delete('set', element))
    ids.add(element === undefined ? `add ${added}` : `delete ${element}`)
  }
  const heat = async ({ db, name }: SimMachine) => {
    await Promise.all([0, 1].map(async () => { for (let i = 0; i < 40; i++) await db.put('hot', `${name}.${++writes}`) }))
  }
  const check = async (machine: SimMachine, { site, scope }: Running) => {
    const entries = await site.steps.read(async moment => {
      const head = (await site.steps.heads.at(moment))?.head
      if (head === undefined || !moment.isIsolated || !isConsistent(head) || head.lists.pending.count > 0) return null
      return (await moment.entries(scope.range, Infinity)).entries
    })
    if (entries === null) return
    seen.checks++
    const violation = violationIn(entries.map(entry => entry.map(bytes => Buffer.from(bytes).toString()) as [string, string]))
    if (violation !== null) violations.push(`at ${Math.round(world.now)} ms, ${machine.name}: ${violation}`)
  }
  const send = async (from: Running, to: Running, machine: SimMachine) => {
    if (random.chance(0.5)) {
      for (let left = 1 + random.below(4); left > 0; left--) {
        const { isContinued, receipt } = await carrySome(from, to, 1 + random.below(6))
        if (isContinued && receipt === 'applied') seen.continued++
        if (!machine.up) return
        await sleep(machine.process, random.below(200))
      }
      return await check(machine, to)
    }
    const delta = await exported(from, (await to.site.summary()).vector)
    if (delta === null) return
    if (isFull(delta.header)) seen.full++
    if (delta.pieces.length > 1) seen.large++
    mail.push(delta)
    await deliver(to, random.chance(0.1) ? { ...delta, pieces: delta.pieces.slice(0, -1) } : delta)
    await check(machine, to)
  }
  /** Of a disk whose writes all have versions: a copy would give the others versions of its own, as new writes. */
  const backUp = async (machine: SimMachine, { site }: Running) => {
    await site.settle()
    if ((await site.settle()).place.first !== machine.replicator.stats().end + 1) return
    images.push({ image: machine.image(), ids: new Set(acknowledged.get(machine.name)) })
  }
  /** Writes go on without an exchange, until the log does not reach back any more. */
  const outrun = async (machine: SimMachine) => {
    const { db, replicator } = machine
    const stopping = running.get(machine)!.stop()
    stop(machine)
    await stopping
    for (let i = 0; i < 3; i++) await write(machine)
    await outrunLog(replicator)
    seen.compared++
    if (machine.up && machine.db === db) begin(machine)
  }

  for (const machine of machines) begin(machine)
  // What a site writes before it has a head may be adopted, and then is not merged.
  await cluster.until(Promise.all([...running.values()].map(({ site }) => site.settle())))
  for (let turn = 0; turn < 160 && violations.length === 0; turn++) {
    const [machine, other, dice] = [random.pick(machines), random.pick(machines), random.next()]
    const [own, theirs, isSingle] = [running.get(machine), running.get(other), SINGLES.includes(machine.name)]
    if (own !== undefined && increments < 26 && random.chance(0.15)) count(machine, own).catch(fail)
    if (own !== undefined && random.chance(0.15)) changeSet(machine, own).catch(fail)
    if (!machine.up) begin(machine)
    else if (dice < 0.4) write(machine).catch(fail)
    else if (own === undefined) continue
    else if (dice < 0.7 && theirs !== undefined) {
      if (random.chance(0.15)) heat(machine).catch(fail)
      if (random.chance(0.5)) sleep(machine.process, random.below(8)).then(() => write(machine)).catch(fail)
      send(theirs, own, machine).catch(fail)
    } else if (dice < 0.78 && mail.length > 0) deliver(own, random.pick(mail)).catch(fail)
    else if (dice < 0.82) check(machine, own).catch(fail)
    else if (dice < 0.86 && isSingle) backUp(machine, own).catch(fail)
    else if (dice < 0.88) machine.jumpClock(random.pick([-1e6, 1e6]))
    else if (dice < 0.91 && isSingle) outrun(machine).catch(fail)
    else if (isSingle || (dice > 0.96 && TRIO.every(name => cluster.machine(name).up))) {
      stop(machine)
      if (random.chance(0.5)) machine.kill()
      else machine.cutPower()
      if (!isSingle || images.length === 0 || random.chance(0.5)) continue
      const { image, ids } = random.pick(images)
      machine.restore(image)
      acknowledged.set(machine.name, new Set(ids))
      seen.restores++
    }
    await cluster.run(() => false, random.skewed(0.5, 150))
  }

  await cluster.run(() => false, 4000)
  for (const machine of machines) begin(machine)
  if (!await cluster.run(() => cluster.ready)) return ['the sites are not ready']
  const ring = ['a1', 'b', 'a2', 'c', 'd'].map(name => running.get(cluster.machine(name))!)
  await cluster.until((async () => {
    for (;;) {
      for (const [i, from] of ring.entries()) await carrySome(from, ring[(i + 1) % ring.length]!, 5).catch(fail)
      for (const [i, from] of ring.entries()) await carry(from, ring[(i + 1) % ring.length]!).catch(fail)
      await sleep(cluster.machine('b').process, 1500)
      const heads = await Promise.all(ring.map(({ site }) => site.settle()))
      if (heads.every(a => a.lists.pending.count === 0 && heads.every(b => covers(a.vector, b.vector)))) return
    }
  })(), 900_000).catch((error: Error) => violations.push(`the sites never agree: ${error.message}`))
  const all = await cluster.until(Promise.all(machines.map(({ db }) => db.iterator({ lt: 'x' }).all())))
  if (new Set(all.map(entries => JSON.stringify(entries))).size > 1) violations.push('the sites differ')
  const data = new Map(all[0])
  const { counters, sets } = typesOf(cluster.machine('b'), ring[1]!)
  const [sum, elements] = await cluster.until(Promise.all([counters.get('count'), sets.values('set')]))
  const digits = [...sum.toString(4)].reverse()
  if (digits.some(digit => digit > '1')) violations.push(`an increment counts twice: ${sum.toString(4)}`)
  const holds = (id: string): boolean => {
    const [kind, what = ''] = id.split(' ')
    if (kind === 'count') return digits[Number(what)] === '1'
    if (kind === 'add') return elements.includes(what) || deleting.has(what)
    return kind === 'delete' ? !elements.includes(what) : data.has(`note/${id}`)
  }
  for (const ids of acknowledged.values()) for (const id of ids) if (!holds(id)) violations.push(`${id} is lost`)
  const { keys } = await cluster.until(ring[0]!.site.settle())
  if (keys !== data.size) violations.push(`${keys} keys are counted, of ${data.size}`)
  for (const machine of machines) stop(machine)
  return [...violations, ...all.map(violationIn).filter(violation => violation !== null)]
}

test('sites hold what they have seen, and converge, under faults', { timeout: 3_600_000 }, async t => {
  const seeds = seedsOr(1, scaled(6))
  for (const seed of seeds) {
    const [violation] = await run(seed)
    if (violation !== undefined) return t.fail(`seed ${seed}: ${violation}`)
  }
  t.pass(`${seeds.length} seeds`)
  if (hasDefaultSeeds && !isQuick) for (const [what, count] of Object.entries(seen)) t.ok(count > 0, `${what}: ${count}`)
})
