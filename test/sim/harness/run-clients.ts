import type { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Claims } from '../checkers/client-claims.ts'
import { laggingFeeds } from '../checkers/client-claims.ts'
import { Groups } from '../checkers/groups.ts'
import { NodeErrors } from '../checkers/node-errors.ts'
import { OneOrder } from '../checkers/one-order.ts'
import { entriesOf } from '../checkers/verdicts.ts'
import type { SimClient, SimConnection } from './client-sockets.ts'
import { ClientSockets, drawPieceBytes } from './client-sockets.ts'
import { ClientWorkload } from './client-workload.ts'
import { clusterOf } from './cluster-of.ts'
import { Congestion } from './congestion.ts'
import { setFixedLimits } from './fixed-limits.ts'
import type { Contender } from './locks.ts'
import { Locks } from './locks.ts'
import { Nemesis } from './nemesis.ts'
import type { SimSettings } from './settings.ts'
import { faultKinds, readSettings } from './settings.ts'
import { storeTrials } from './trials.ts'

const CLIENTS = 3
const LOOK_MS = 100
const SAFETY_EVENTS = 15_000
/** Where members are excluded and admitted, there are back-offs of up to 30 s. */
const LIMIT_MS = 300_000

/** What a run is about, by its seed: faults of nodes, of connections alone, a replaced node, or faults that outlast locks. */
const themes = ['nodes', 'connections', 'nodes', 'replacement', 'locks'] as const
/** 'delays' is run by name: a follower is seconds behind its coordinator, and its clients are cut off. */
type Theme = typeof themes[number] | 'delays'

export interface ClientsResult {
  readonly theme: Theme
  readonly problems: readonly string[]
  readonly claims: Claims
  readonly reached: ReadonlySet<string>
  /** How many connections were made. */
  readonly connections: number
  /** How often a lock was taken. */
  readonly held: number
  readonly traceHash: string
}

/** One run with clients that hold no copy: a safety phase under faults, then everything is healed, and all calls must end. */
export async function runClients (
  seed: number, onLine: ((line: string) => void) | null = null, theme = themes[seed % themes.length] as Theme,
  Workload = ClientWorkload
): Promise<ClientsResult> {
  setFixedLimits({})
  const random = new Random(seed ^ 0xc11e)
  const settings = drawSettings(seed, theme, random)
  const cluster = clusterOf(settings)
  const { world, machines } = cluster
  world.onLine = onLine
  const [order, errors, sockets] = [new OneOrder(new Groups()), new NodeErrors(), new ClientSockets(cluster)]
  sockets.pieceBytes = drawPieceBytes(seed)
  const workload = new Workload(world, settings.thinkMs)
  workload.hasSnapshots = !settings.plainStores
  // Clients are paused in every run, so one may lose a lock although no node has a fault.
  const locks = new Locks(cluster, { ...settings, faults: { ...settings.faults, pause: 1 } })
  const nemesis = new Nemesis(cluster, settings, {
    onDown: machine => { order.onDown(machine) },
    onResume: machine => { locks.onResume(machine) }
  }, { targets: machines, mayRun: () => true, isBeyondRepair: () => false })
  for (const machine of machines) {
    machine.disk.onBatch = changes => { order.onBatch(machine, changes) }
    errors.watch(machine)
  }

  if (theme === 'delays') locks.heldMs = [60_000, 90_000]

  const congestion = new Congestion(cluster)
  const followers = (): string[] => machines.filter(machine => machine !== congestion.coordinator).map(({ name }) => `${name}:1`)

  const clients: Array<SimClient & Contender> = []
  const addClient = (): SimClient => {
    const timeoutMs = random.pick([2000, 10_000, 60_000])
    const connected = sockets.connect(`client${clients.length}`, { timeoutMs, ...theme === 'delays' && { peers: followers() } })
    const client = { ...connected, replicator: connected.db }
    clients.push(client)
    workload.follow(client)
    locks.add(client)
    return client
  }
  await cluster.start().run(() => cluster.ready)
  for (let i = 0; i < CLIENTS; i++) addClient()
  await cluster.run(() => workload.claims.feeds.every(({ items }) => items.length > 0))
  // Behind delays of seconds, other writes would only keep the renewals from getting through.
  if (theme !== 'delays') for (const client of clients) workload.add(client)

  // One node competes with the clients, until its process ends.
  if (theme !== 'delays') locks.add(random.pick(machines))
  const look = (): void => {
    locks.check()
    world.schedule(LOOK_MS, 'looks at the locks', look)
  }
  if (theme === 'locks' || theme === 'delays') look()

  let isSafetyPhase = true
  const troubleClient = (): void => {
    if (!isSafetyPhase) return
    const client = random.pick(clients.filter(({ process }) => process.alive))
    const isKilled = random.chance(0.2)
    world.say(`${client.name} is ${isKilled ? 'killed' : 'paused'}`)
    if (isKilled) {
      client.process.kill()
      workload.add(addClient())
    } else if (client.process.running) {
      client.process.pause()
      world.schedule(random.pick(stallsOf(theme)) * (0.5 + random.next()), 'a client goes on', () => {
        client.process.resume()
        locks.onResume(client)
      })
    }
    world.schedule(random.next() * 40 * settings.thinkMs, 'trouble for a client', troubleClient)
  }
  const delayClient = async (): Promise<void> => {
    const [client] = clients.filter(({ db, connections }) => db.ownedMs > 0 && connections.at(-1)?.machine !== congestion.coordinator)
      .sort((a, b) => Number(locks.isHolder(b)) - Number(locks.isHolder(a)))
    if (client === undefined) return
    congestion.begin((client.connections.at(-1) as SimConnection).machine, 1800 + 1400 * random.next())
    await cluster.run(() => false, 12_000 + 5000 * random.next())
    sockets.cutOff(client, 20_000)
    congestion.end()
    await cluster.run(() => false, 22_000)
  }
  if (theme === 'delays') for (let i = 0; i < 2; i++) await cluster.run(() => false, 3000).then(delayClient)
  world.schedule(random.next() * 20 * settings.thinkMs, 'trouble for a client', troubleClient)
  const rate = theme === 'connections' ? 0.02 : random.pick([0, 0.005])
  sockets.faults = { stall: rate, stallsMs: stallsOf(theme), reset: rate }
  nemesis.start()
  const end = world.events + (theme === 'delays' ? 0 : SAFETY_EVENTS)
  if (theme === 'replacement') {
    await cluster.run(() => world.events > end - 0.7 * SAFETY_EVENTS)
    const machine = (random.pick(clients).connections.at(-1) ?? { machine: random.pick(machines) }).machine
    nemesis.restart(machine, () => {
      machine.wipe()
      machine.options = { ...machine.options, replaces: machine.name }
      order.onDown(machine)
    })
  }
  await cluster.run(() => world.events > end, 300_000)

  world.say('the safety phase is over')
  isSafetyPhase = false
  nemesis.stop()
  sockets.heal()
  workload.stop()
  locks.stop()
  const stuck = await finish(cluster, workload, locks, order, clients)
  const { claims, reached } = workload
  // These feeds began with no data. Unless a node has lost its log, they never need the state again.
  const restarted = theme === 'connections' ? claims.feeds.slice(0, CLIENTS).filter(({ items }) => items.slice(1).some(({ entries }) => entries)) : []
  const problems = [
    ...workload.judge(entriesOf(order.log)),
    ...restarted.map(({ client }) => `the feed of ${client} has begun again with the state`),
    ...[workload, locks, order, errors, nemesis].flatMap(({ problems }) => problems),
    ...stuck
  ]
  return { theme, problems, claims, reached, connections: clients.flatMap(({ connections }) => connections).length, held: locks.held, traceHash: world.traceHash }
}

function stallsOf (theme: Theme): number[] {
  return theme === 'locks' ? [1500, 15_000, 25_000] : [300, 1500, 4000]
}

function drawSettings (seed: number, theme: Theme, random: Random): SimSettings {
  const kinds = theme === 'connections' || theme === 'delays' ? [] : theme === 'replacement' ? ['pause', 'reset'] as const : faultKinds.filter(kind => kind !== 'partialPartition')
  const faults = kinds.length === 0 ? [] : Array.from({ length: 3 }, () => [random.pick(kinds), theme === 'locks' ? 0.03 : random.pick([0.1, 0.3])])
  const nodes = random.pick([3, 3, 3, 5])
  return readSettings(JSON.stringify({
    seed,
    nodes,
    minConsensus: Array.from({ length: nodes }, () => (nodes - 1) / 2),
    thinkMs: theme === 'locks' ? 10_000 : random.pick([100, 1000]),
    writeTimeoutMs: theme === 'delays' ? 30_000 : random.pick([2000, 10_000]),
    failureTimeoutMs: theme === 'delays' ? 10_000 : theme === 'locks' ? 2000 : random.pick([300, 1000]),
    delayMaxMs: random.pick([0.5, 2, 20]),
    bandwidth: 100_000,
    syncMs: random.pick([0.1, 1, 10]),
    driftMax: random.pick([0, 0.02]),
    durability: 'disk',
    log: random.pick(['store', 'files']),
    queueMax: 100_000,
    localReads: random.chance(0.3),
    locks: theme === 'locks' || theme === 'delays' ? 1 : 0,
    brief: random.chance(0.5),
    ...storeTrials(seed),
    faults: Object.fromEntries(faults)
  }))
}

/** Resolves with what does not end although all is well. */
async function finish (cluster: SimCluster, workload: ClientWorkload, locks: Locks, order: OneOrder, clients: readonly SimClient[]): Promise<string[]> {
  if (!await cluster.run(() => cluster.ready, LIMIT_MS)) return ['the nodes do not get ready']
  const busy = (): string[] => [...workload.busy, ...locks.busy]
  if (!await cluster.run(() => busy().length === 0, LIMIT_MS)) return [`these calls never end: ${busy().join(', ')}`]
  // What is stalled arrives, and what it causes commits.
  const pipes = clients.flatMap(({ connections }) => connections.flatMap(({ calls, answers }) => [calls, answers]))
  await cluster.run(() => false, Math.max(0, ...pipes.map(({ stalledUntil }) => stalledUntil - cluster.world.now)) + 1000)
  const lagging = (): string[] => laggingFeeds(workload.claims, entriesOf(order.log))
  for (let seconds = 0; seconds < 30 && lagging().length > 0; seconds++) await cluster.run(() => false, 1000)
  return lagging().map(client => `the feed of ${client} does not reach the end`)
}
