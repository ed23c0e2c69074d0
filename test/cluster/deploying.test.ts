/** The recipes of docs/embedding.md and docs/table-changes.md, as they are printed, on machines in this process. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { EventEmitter } from 'node:events'
import { readFileSync } from 'node:fs'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { ReplicatorOptions } from '../../index.ts'
import { Replicator } from '../../index.ts'
import type { Machine } from '../support/cluster/machines.ts'
import { Machines } from '../support/cluster/machines.ts'
import { servedCluster } from '../support/served.ts'
import { defer, eventually, manual, sectionOf, tempDirectory } from '../support/toolkit.ts'

const timeout = 240_000
const page = manual('docs/embedding.md')
const scripts = manual('docs/table-changes.md')
const text = readFileSync('docs/embedding.md', 'utf8') + sectionOf('docs/table-changes.md', 'Run a one-off script')
const unused = new Set(text.match(/(?<=<!-- runs: )\w+/g))
const otherPages: Record<string, typeof page> = { dns: manual('examples/data-nodes/kubernetes.md'), observer: scripts }
const trio = ['db1', 'db2', 'db3']

interface Setup {
  /** Variables of the recipe. */
  scope?: object
  /** In place of those that the recipe gives. */
  options?: ReplicatorOptions
}

/** Resolves with the recipe's `process`, which takes signals. */
async function run (name: string, machine: Machine, { scope, options }: Setup = {}): Promise<EventEmitter> {
  unused.delete(name)
  const process = new EventEmitter()
  await (otherPages[name] ?? page).run(name, {
    host: machine.host,
    name: machine.host.split('.')[0],
    secret: 'what only the nodes know of',
    process,
    MemoryLevel,
    ClassicLevel: function () { return machine.db },
    Replicator: (db: Machine['db'], own: ReplicatorOptions) => machine.Replicator(db, { ...own, ...options }),
    ...scope
  })
  return process
}

async function startAll (
  t: Test, recipe: string, hosts: string[], setup?: Setup
): Promise<{ machines: Machines, all: [Machine, Machine, Machine], processes: EventEmitter[] }> {
  const machines = await Machines.create(t, hosts)
  const all = hosts.map(host => machines.machine(host)) as [Machine, Machine, Machine]
  const processes = await Promise.all(all.map(machine => run(recipe, machine, setup)))
  await all[0].db.put('first', 'write')
  return { machines, all, processes }
}

/** Exactly these are the members, one of them may fail, and each has the first write. */
async function assertCluster (t: Test, members: readonly Machine[], message: string): Promise<void> {
  await eventually(() => members.every(({ replicator }) => {
    const stats = replicator.stats()
    return stats.members.length === members.length && stats.failureTolerance === Math.floor((members.length - 1) / 2)
  }))
  t.deepEqual(await Promise.all(members.map(({ db }) => db.get('first'))), members.map(() => 'write'), message)
}

test('fixed machines: start, replace a disk, grow, shrink, and run a script', { timeout }, async (t) => {
  const { machines, all: [db1, db2, lost] } = await startAll(t, 'fixed', trio)
  lost.cut()
  const db3 = machines.add('db3')
  await run('fixed', db3)
  await assertCluster(t, [db1, db2, db3], 'an empty node has taken its place')

  const more = ['db4', 'db5'].map(host => machines.add(host))
  await Promise.all(more.map(machine => run('fixed', machine, { options: { autopilot: { members: 5 } } })))
  await eventually(() => db1.replicator.stats().live.length === 5)
  const processes: EventEmitter[] = []
  for (const machine of more) {
    await machine.db.close()
    processes.push(await run('fixed', machine))
  }
  for (const process of processes) process.emit('SIGTERM')
  await assertCluster(t, [db1, db2, db3], 'two have left')

  await db1.db.sublevel('users').put('17', 'Ann')
  const printed: unknown[] = []
  await run('observer', machines.add('laptop'), { scope: { console: { log: (text: unknown) => printed.push(text) } } })
  t.deepEqual(printed, ['Ann'], 'the script has run')
})

test('blue/green', { timeout }, async (t) => {
  const blue = ['blue1', 'blue2', 'blue3']
  const options = { peers: blue.map(host => `${host}:3000`) }
  const { machines, all, processes } = await startAll(t, 'fixed', blue, { options })
  const { cluster } = all[0].replicator.stats()
  const green = ['green1', 'green2', 'green3'].map(host => machines.add(host))
  await Promise.all(green.map(machine => run('green', machine, { scope: { cluster } })))
  for (const process of processes) process.emit('SIGTERM')
  await assertCluster(t, green, 'only green is left')
})

test('peers that are found by name', { timeout }, async (t) => {
  const { all } = await startAll(t, 'dns', ['db-0.db', 'db-1.db', 'db-2.db'])
  await assertCluster(t, all, 'they have founded a cluster')
  t.deepEqual(all.map(({ replicator }) => replicator.stats().name), ['db-0', 'db-1', 'db-2'])
})

test('one node has restored data, and the others are empty', { timeout }, async (t) => {
  const machines = await Machines.create(t, trio)
  const all = trio.map(host => machines.machine(host))
  const { db } = machines.machine('db2')
  await db.put('first', 'write')
  await db.close()
  await Promise.all(all.map(machine => run('fixed', machine)))
  await assertCluster(t, all, 'the cluster begins with them')
})

test('hot reload of an embedded node', { timeout }, async (t) => {
  unused.delete('reloaded')
  const directory = await tempDirectory(t)
  const load = async (globals: object): Promise<Replicator<ClassicLevel>> => {
    const scope = { globalThis: globals, Replicator, ClassicLevel, directory, options: {} }
    const replicator = await page.run<Replicator<ClassicLevel>>('reloaded', scope, 'r')
    defer(t, () => replicator.db.close())
    await replicator.ready()
    return replicator
  }
  const kept = {}
  const first = await load(kept)
  t.equal(await load(kept), first, 'the module gets the same node again')

  const advice = /hot reloading.* on globalThis/
  const refusal = await load({}).catch(error => error)
  t.equal(refusal.code, 'LEVEL_ALREADY_WRAPPED', 'a second node in the directory is refused')
  t.match(refusal.message, advice)
  t.throws(() => Replicator(first.db), advice, 'and so is a second one on the database')
})

test('a script that is a client goes on when it loses its node', { timeout }, async (t) => {
  unused.delete('migration')
  const { a, client, wires } = await servedCluster(t)
  const users = a.db.sublevel('users')
  // Long keys, so that an iterator needs several calls for them.
  await users.batch(Array.from({ length: 40 }, (_, i) => ({ type: 'put', key: String(i).padStart(20_000), value: ' Ann ' })))
  const db = client()
  db.once('write', () => { for (const wire of wires) wire.dropNode() })
  await scripts.run('migration', { connect: () => db })
  t.ok(wires.length > 1, 'it has connected again')
  t.deepEqual(await users.values().all(), Array(40).fill('Ann'))
})

test('a script that is a client reads a page of keys again when its iterator is lost', { timeout }, async (t) => {
  const { a, client, wires } = await servedCluster(t)
  const users = a.db.sublevel('users')
  // More keys than the first call of an iterator fetches.
  await users.batch(Array.from({ length: 130 }, (_, i) => ({ type: 'put', key: String(i), value: ' Ann ' })))
  const codes: unknown[] = []
  const onEnd = ({ operation, error }: any): void => {
    if (operation === 'iterator' && codes.push(error?.code) === 1) for (const wire of wires) wire.dropNode()
  }
  subscribe('tracing:quorum-level:client:asyncEnd', onEnd)
  defer(t, () => { unsubscribe('tracing:quorum-level:client:asyncEnd', onEnd) })
  await scripts.run('migration', { connect: () => client() })
  t.deepEqual(codes.filter(Boolean), ['LEVEL_SNAPSHOT_LOST'])
  t.deepEqual(await users.values().all(), Array(130).fill('Ann'))
})

test('all code of the pages was run', { timeout }, async (t) => {
  t.deepEqual([...unused], [], 'each example is run')
  t.doesNotMatch(text, /(?<!-->)\n```js\n/, 'all of it is marked')
})
