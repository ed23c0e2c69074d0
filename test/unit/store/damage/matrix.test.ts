/**
 * One fault in one file of one member, on real LevelDB directories: each kind of file and fault, on a stopped or a
 * running node, which follows or coordinates. `SEEDS` chooses the places; `CELL` selects cells by their names.
 */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { ReplicatorOptions } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { oneSeed } from '../../../support/seeds.ts'
import { sampler } from '../../../support/tier.ts'
import type { TestCluster, TestNode } from '../../../support/toolkit.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'
import type { FaultKind, FileKind } from './faults.ts'
import { faultKinds, fileKinds, inflict } from './faults.ts'
import { flush, valueOf } from './files.ts'

const timeout = 60_000
const seed = oneSeed(1)
const clearStops = ['LEVEL_CORRUPTION', 'LEVEL_LOG_CORRUPT', 'LEVEL_LOG_TORN', 'LEVEL_STALE_IDENTITY']

interface Cell {
  readonly title: string
  readonly file: FileKind
  readonly fault: FaultKind
  readonly state: 'stopped' | 'running'
  readonly role: 'follower' | 'coordinator'
}

interface Scene {
  readonly nodes: TestCluster
  readonly others: readonly TestNode[]
  /** What every replica must hold. */
  readonly truth: Map<string, string>
  victim: TestNode
}

function quiet (node: TestNode): TestNode {
  node.replicator.on('error', () => {})
  return node
}

/** Three members with data in two tables and in the write-ahead log, one of which then gets the fault. */
async function damaged (t: Test, cell: Cell, random: Random, options: ReplicatorOptions): Promise<Scene> {
  // No scrub runs unasked, and a member that stalls on a busy machine stays one.
  const nodes = await cluster(t, { store: 'disk', scrubIntervalMs: Infinity, failureTimeoutMs: 20_000, ...options })
  nodes.nodes.forEach(quiet)
  const truth = new Map<string, string>()
  for (const round of [0, 1, 2]) {
    if (round > 0) await Promise.all(nodes.nodes.map(({ db }) => flush(db)))
    for (let batch = 0; batch < 3; batch++) {
      const keys = Array.from({ length: 50 }, () => `k${random.below(400)}`)
      const puts = keys.map(key => ({ type: 'put' as const, key, value: valueOf(`${key} ${round}`) }))
      await nodes.a.db.batch(puts)
      for (const { key, value } of puts) truth.set(key, value)
    }
    await Promise.all(nodes.nodes.map(({ replicator }) => replicator.digest()))
  }
  const victim = await eventually(() => nodes.nodes.find(({ replicator }) => {
    const { id, coordinator } = replicator.stats()
    return coordinator !== null && (coordinator.id === id) === (cell.role === 'coordinator')
  }))
  const scene = { nodes, truth, victim, others: nodes.nodes.filter(node => node !== victim) }
  if (cell.state === 'stopped') await stop(victim)
  t.comment(`${cell.title}, SEEDS=${seed}: ${inflict(victim.directory as string, cell.file, cell.fault, random)}`)
  if (cell.state === 'stopped') await start(scene)
  return scene
}

async function stop ({ db, replicator }: TestNode): Promise<void> {
  await replicator.close()
  await db.close()
}

/** Resolves when the victim is ready or has failed. */
async function start (scene: Scene): Promise<void> {
  scene.victim = quiet(scene.nodes.start(scene.victim.name))
  await errorCode(scene.victim.replicator.ready())
}

/** The keys whose values are wrong, by an iterator or by `getMany()`, which also reads the Bloom filters. */
async function wrongKeys (db: TestNode['db'], truth: Map<string, string>): Promise<string[]> {
  const keys = [...truth.keys()]
  const [scanned, got] = [new Map(await db.iterator().all()), await db.getMany(keys)]
  const wrong = keys.filter((key, i) => scanned.get(key) !== truth.get(key) || got[i] !== truth.get(key))
  return [...wrong, ...[...scanned.keys()].filter(key => !truth.has(key))]
}

/** Returns whether the victim is still running. */
async function assertHealedOrStopped (t: Test, { victim, truth }: Scene, when: string): Promise<boolean> {
  const code = await errorCode(victim.replicator.ready())
  if (code === 'resolved') t.deepEqual(await wrongKeys(victim.db, truth), [], `${when}, it is whole`)
  else t.ok(clearStops.includes(code) && victim.replicator.status === 'failed', `${when}, it has stopped: ${code}`)
  return code === 'resolved'
}

async function assertOthersGoOn (t: Test, { others, truth }: Scene): Promise<void> {
  truth.set('later', 'value')
  await others[0]?.db.put('later', 'value')
  for (const { db, name } of others) t.deepEqual(await wrongKeys(db, truth), [], `${name} is whole`)
}

/** Data may leave the victim only if they are right. If none do, it must have stopped. */
async function assertNotSpread (t: Test, scene: Scene, spread: () => Promise<TestNode['db']>): Promise<void> {
  const received = await spread().catch((error: Error) => error)
  if (!(received instanceof Error)) return t.deepEqual(await wrongKeys(received, scene.truth), [], 'they are right')
  const code = await errorCode(scene.victim.replicator.ready())
  t.ok(clearStops.includes(code), `the node has stopped with ${code}, and the caller got: ${received.message}`)
}

type Sequel = (t: Test, cell: Cell, random: Random) => Promise<void>

const sequels: Record<string, Sequel> = {
  async scrub (t, cell, random) {
    const scene = await damaged(t, cell, random, { minConsensus: 1 })
    await errorCode(scene.victim.replicator.scrub())
    const runs = await assertHealedOrStopped(t, scene, 'after a scrub')
    await assertOthersGoOn(t, scene)
    // A running LevelDB does not read its own log, so that damage shows only now.
    await stop(scene.victim)
    await start(scene)
    await errorCode(scene.victim.replicator.scrub())
    const runsAgain = await assertHealedOrStopped(t, scene, 'after a restart')
    if (!runs && cell.state === 'stopped') t.notOk(runsAgain, 'a restart does not hide the damage')
  },

  async autopilot (t, cell, random) {
    const scene = await damaged(t, cell, random, { autopilot: { members: 3 } })
    for (const when of ['after a scrub', 'after a restart']) {
      if (when === 'after a restart') await stop(scene.victim).then(() => start(scene))
      const { db, replicator } = scene.victim
      await errorCode(replicator.scrub())
      await replicator.ready()
      await eventually(() => [scene.victim, ...scene.others].every(node => {
        const { members, peers } = node.replicator.stats()
        return members.length === 3 && peers.filter(({ live }) => live).length === 2
      }))
      t.deepEqual(await wrongKeys(db, scene.truth), [], `${when}, it is whole, and one of three live members`)
    }
    await assertOthersGoOn(t, scene)
    t.equal(await scene.victim.db.get('later'), 'value')
  }
}

/** Only these files hold data. */
const dataFiles: readonly FileKind[] = ['table', 'manifest', 'write-ahead log']

const spreads: Record<string, Sequel> = {
  async copy (t, cell, random) {
    const scene = await damaged(t, cell, random, { minConsensus: 1 })
    const { nodes, victim, others, truth } = scene
    // The new node has the fourth address, and can reach only the victim until that has served it or stopped.
    const links = others.flatMap(({ port }) => [[4, port], [port, 4]] as const)
    for (const [from, to] of links) nodes.board.refuse(from, to)
    const { db, replicator } = quiet(nodes.start('d', { role: 'observer', minConsensus: undefined }))
    await eventually(() => victim.replicator.status === 'failed' || replicator.status === 'ready')
    for (const [from, to] of links) nodes.board.allow(from, to)
    await replicator.ready()
    t.deepEqual(await wrongKeys(db, truth), [], 'the copy is right')
  },

  async backup (t, cell, random) {
    const folder = await tempDirectory(t)
    const scene = await damaged(t, cell, random, { minConsensus: 1 })
    await assertNotSpread(t, scene, async () => {
      await scene.victim.replicator.ready()
      const backup = archive(scene.victim.replicator, folder, { onError: () => {} })
      await backup.flush().finally(() => errorCode(backup.close()))
      const into = new MemoryLevel()
      await restore({ folder, into })
      return into
    })
  },

  async site (t, cell, random) {
    const options = { name: 'all', folder: await tempDirectory(t) }
    const scene = await damaged(t, cell, random, { minConsensus: 1 })
    await assertNotSpread(t, scene, async () => {
      const other = Replicator(new MemoryLevel())
      defer(t, () => other.db.close())
      for (const [site, replicator] of [['here', scene.victim.replicator], ['there', other]] as const) {
        await replicator.ready()
        const sync = exchange(replicator, { db: replicator.db, ...options, site, onError: () => {} })
        await sync.flush().finally(() => errorCode(sync.close()))
      }
      return other.db
    })
  }
}

function * cells (): Generator<Omit<Cell, 'title'>> {
  for (const file of Object.keys(fileKinds) as FileKind[]) {
    for (const fault of Object.keys(faultKinds) as FaultKind[]) {
      for (const state of ['stopped', 'running'] as const) {
        for (const role of ['follower', 'coordinator'] as const) yield { file, fault, state, role }
      }
    }
  }
}

const seeds = new Random(seed)
for (const [name, sequel] of Object.entries({ ...sequels, ...spreads })) {
  const isChosen = sampler(5)
  for (const cell of cells()) {
    const title = `${name}: ${cell.file} ${cell.fault}, ${cell.state} ${cell.role}`
    const random = seeds.fork()
    if (name in spreads && !dataFiles.includes(cell.file)) continue
    if (!isChosen() || !new RegExp(process.env.CELL ?? '').test(title)) continue
    // An archive or an exchange reads its own records before it checks the tables. LevelDB answers a read of such a
    // table by ending the process, which spreads nothing, but would end this test: see `spec/leveldb.md`.
    if (/^(backup|site): table (truncated|zeroed)[^,]*, running/.test(title)) continue
    test(title, { timeout }, async t => { await sequel(t, { ...cell, title }, random) })
  }
}
