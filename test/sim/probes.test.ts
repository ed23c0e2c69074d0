/** The table under `replicator.status` in docs/reference/replicator.md: what the events, `/readyz` and the page say when nodes fail. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import tape from 'tape'
import type { Test } from 'tape'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import type { MonitorListener, Status } from '../../lib/add-ons/monitor/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimClusterOptions, SimMachine } from '../../lib/tools/sim/index.ts'

const timeout = 60_000
const STEP_MS = 100

type State = 'ready' | 'paused' | 'notready'

/** One node as its operator sees it. */
class Probe {
  readonly machine: SimMachine
  readonly events: string[] = []
  /** Each state that it was found in, and after how many milliseconds. */
  readonly changes: Array<{ state: State, ms: number }> = []
  readonly #listener: MonitorListener

  constructor (machine: SimMachine) {
    this.machine = machine
    this.#listener = monitor(machine.replicator)
    for (const event of ['ready', 'notready'] as const) machine.replicator.on(event, () => { this.events.push(event) })
  }

  get states (): State[] { return this.changes.map(({ state }) => state) }

  msUntil (state: State): number { return this.changes.find(change => change.state === state)?.ms ?? Infinity }

  get (url: string): Promise<{ code: number, body: string }> {
    return new Promise(resolve => {
      let code = 0
      const response = { writeHead: (status: number) => { code = status }, end: (body: string) => { resolve({ code, body }) } }
      this.#listener({ url, method: 'GET' } as IncomingMessage, response as unknown as ServerResponse)
    })
  }

  async page (): Promise<Status> { return JSON.parse((await this.get('/status.json')).body) as Status }

  /** Throws unless the status, the last event, the probe and the page say the same: at each change, and once a second. */
  async look (ms: number): Promise<void> {
    const { status, pause } = this.machine.replicator.stats()
    const state = pause === null ? status as State : 'paused'
    const isNew = state !== (this.changes.at(-1)?.state ?? 'ready')
    if (isNew) this.changes.push({ state, ms })
    else if (ms % 1000 !== 0) return
    const [{ code }, { summary }] = [await this.get('/readyz'), await this.page()]
    const onPage = /^Writes on \w+ are (paused|blocked): \w/.exec(summary.text)?.[1] ?? 'go on'
    const said = [status, this.events.at(-1) ?? 'ready', code, onPage].join()
    const expected = { ready: 'ready,ready,200,go on', paused: 'ready,ready,200,paused', notready: 'notready,notready,503,blocked' }
    if (said !== expected[state] || (state !== 'ready' && summary.health === 'good')) {
      throw new Error(`${this.machine.name} is ${state} after ${ms} ms, and says ${said}: ${JSON.stringify(summary)}`)
    }
  }
}

class Scene {
  readonly cluster: SimCluster
  /** The coordinator is the first. */
  readonly probes: [Probe, Probe, Probe, ...Probe[]]

  constructor (cluster: SimCluster) {
    const rank = ({ replicator }: SimMachine): number => Number(!replicator.stats().isCoordinator)
    this.cluster = cluster
    this.probes = [...cluster.machines].sort((a, b) => rank(a) - rank(b)).map(one => new Probe(one)) as Scene['probes']
  }

  static async start (options: Partial<SimClusterOptions> = { replicator: { minConsensus: 1 } }): Promise<Scene> {
    const cluster = new SimCluster({ seed: 1, ...options, replicator: { coordinator: 'fixed', ...options.replicator } })
    if (!await cluster.start().run(() => cluster.ready)) throw new Error('not ready')
    await cluster.run(() => false, 1000)
    return new Scene(cluster)
  }

  async watch (probes: readonly Probe[], forMs: number): Promise<void> {
    for (let ms = STEP_MS; ms <= forMs; ms += STEP_MS) {
      await this.cluster.run(() => false, STEP_MS)
      for (const probe of probes) await probe.look(ms)
    }
  }

  sever (one: Probe, other: Probe): void {
    this.cluster.cut(one.machine, other.machine)
    this.cluster.cut(other.machine, one.machine)
  }
}

function within (t: Test, ms: number, min: number, max: number, what: string): void {
  t.ok(ms >= min && ms <= max, `${what} after ${ms} ms of virtual time`)
}

for (const [victim, role] of ['the coordinator', 'a follower'].entries()) {
  tape(`${role} of three is killed: the others stay ready`, { timeout }, async (t) => {
    const scene = await Scene.start()
    const others = scene.probes.filter((_, i) => i !== victim)
    scene.probes[victim]!.machine.kill()
    await scene.watch(others, 7000)
    for (const probe of others) {
      t.deepEqual([probe.events, probe.states], [[], ['paused', 'ready']])
      t.equal((await probe.page()).summary.text, '2 of 3 members are live; accepting writes')
    }
  })

  for (const isWriting of [false, true]) {
    tape(`${role} of three freezes, ${isWriting ? 'with' : 'without'} writes: the others stay ready, and show the pause`, { timeout }, async (t) => {
      // A silent member is demoted only while writes wait.
      const scene = await Scene.start({ replicator: { minConsensus: 1, demotion: isWriting ? 'off' : 'auto' } })
      const { machine } = scene.probes[victim]!
      const others = scene.probes.filter((_, i) => i !== victim)
      machine.pause()
      let isWritten = false
      if (isWriting) void others[0]!.machine.db.put('x', '1').then(() => { isWritten = true })
      await scene.watch(others, 3000)
      for (const probe of others) {
        within(t, probe.msUntil('paused'), 400, 1000, 'paused')
        const { summary, nodes } = await probe.page()
        t.equal(summary.text, `Writes on ${probe.machine.name} are paused: no answer from ${machine.name} (${machine.name}:1)`)
        t.match(nodes.find(({ name }) => name === machine.name)!.state, /^live, but silent for 3/)
        t.match((await probe.get('/metrics')).body, /^quorum_level_write_pause_seconds 2\.\d+$/m)
      }
      t.notOk(isWritten)
      await scene.watch(others, 4000)
      for (const probe of others) t.deepEqual([probe.events, probe.states], [[], ['paused', 'ready']])
      t.equal(isWritten, isWriting)
    })
  }

  tape(`${role} of three freezes, and is demoted: the others stay ready`, { timeout }, async (t) => {
    const scene = await Scene.start()
    const { machine } = scene.probes[victim]!
    const others = scene.probes.filter((_, i) => i !== victim)
    machine.pause()
    const written = others[0]!.machine.db.put('x', '1')
    await scene.watch(others, 1000)
    await scene.cluster.until(written, 1)
    for (const probe of others) {
      const { summary, nodes } = await probe.page()
      t.deepEqual([probe.events, summary.text], [[], '2 of 3 members are live; accepting writes'])
      t.equal(nodes.find(({ name }) => name === machine.name)!.state, 'silent')
    }
  })

  tape(`${role} is cut off: only that node is not ready`, { timeout }, async (t) => {
    const scene = await Scene.start()
    const alone = scene.probes[victim]!
    const others = scene.probes.filter(probe => probe !== alone)
    for (const other of others) scene.sever(alone, other)
    await scene.watch(scene.probes, 7000)
    within(t, alone.msUntil('notready'), 1400, 2000, 'not ready')
    t.equal((await alone.get('/readyz?reads')).code, 503, 'it has no lease')
    scene.cluster.heal()
    await scene.watch(scene.probes, 8000)
    t.deepEqual(scene.probes.map(({ events }) => events), scene.probes.map(probe => probe === alone ? ['notready', 'ready'] : []))
  })
}

for (const [fault, minMs, maxMs] of [['kill', 0, STEP_MS], ['pause', 1400, 2000]] as const) {
  tape(`the majority is lost (${fault}): the last node is not ready`, { timeout }, async (t) => {
    const scene = await Scene.start()
    const [last, ...lost] = scene.probes
    for (const { machine } of lost) machine[fault]()
    await scene.watch([last], 7000)
    within(t, last.msUntil('notready'), minMs, maxMs, 'not ready')
    t.deepEqual([last.events, (await last.page()).health], [['notready'], 'bad'])
  })

  tape(`without minConsensus, one is lost (${fault}): the others are ready only for reads`, { timeout }, async (t) => {
    const scene = await Scene.start({})
    const [a, b, { machine }] = scene.probes
    machine[fault]()
    await scene.watch([a, b], 7000)
    for (const probe of [a, b]) {
      within(t, probe.msUntil('notready'), minMs, maxMs, 'not ready')
      t.equal((await probe.get('/readyz?reads')).code, 200)
      t.equal(await scene.cluster.until(probe.machine.db.get('x')), undefined)
    }
    machine[fault === 'kill' ? 'start' : 'resume']()
    await scene.watch([a, b], 6000)
    for (const probe of [a, b]) t.deepEqual(probe.events, ['notready', 'ready'])
  })
}

tape('two followers lose each other while writes commit: no pause is shown', { timeout }, async (t) => {
  const scene = await Scene.start()
  const [a, b, c] = scene.probes
  scene.sever(b, c)
  for (let i = 0; i < 35; i++) {
    await scene.cluster.until(a.machine.db.put('x', String(i)), STEP_MS)
    await scene.watch(scene.probes, 2 * STEP_MS)
  }
  await scene.watch(scene.probes, 2000)
  t.deepEqual(scene.probes.map(({ states }) => states), [[], [], []])
})

tape('an observer stays ready when a member freezes, and shows that its write waits', { timeout }, async (t) => {
  const scene = await Scene.start({
    names: ['a', 'b', 'c', 'o'], replicator: { minConsensus: 1, demotion: 'off' }, replicators: { o: { role: 'observer' } }
  })
  const observer = scene.probes[3]!
  await scene.watch([observer], 2000)
  t.equal((await observer.page()).health, 'good')
  scene.probes[1].machine.pause()
  const written = observer.machine.db.put('x', '1')
  await scene.watch([observer], 7000)
  await scene.cluster.until(written, 1)
  t.deepEqual([observer.events, observer.states], [[], ['paused', 'ready']])
})

tape('a pause that no failover ends makes the nodes not ready', { timeout }, async (t) => {
  const scene = await Scene.start({ replicator: { failureTimeoutMs: 1000, writeTimeoutMs: 60_000 } })
  const [a, b, { machine }] = scene.probes
  machine.behaviour.hangs = true
  const written = a.machine.db.put('x', '1')
  await scene.watch([a, b], 12_000)
  for (const probe of [a, b]) {
    t.deepEqual(probe.states, ['paused', 'notready'])
    within(t, probe.msUntil('notready'), 10_000, 11_500, 'not ready')
  }
  machine.behaviour.hangs = false
  await scene.cluster.until(written)
  await scene.watch([a, b], 1000)
  for (const probe of [a, b]) t.deepEqual(probe.events, ['notready', 'ready'])
})
