import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { DatabaseReplicator, ReplicatorOptions, WriteOutcome } from '../../index.ts'
import { Wires } from './wires.ts'

export type Database = ClassicLevel<string, string>
export type SceneNode = DatabaseReplicator<Database>
export type SceneReplicator = (db: Database, options: ReplicatorOptions) => SceneNode

/** What is known of the databases of a scene, whoever opens them. */
export interface Facts {
  cluster: string
  /** Clients have put `<client>-0`, `<client>-1` …, each as its own value: how many were called, and acknowledged. */
  clients: Record<string, { called: number, acknowledged: number }>
  /** Of failed writes, by the names of their transactions. */
  outcomes: Record<string, WriteOutcome>
}

/** The options of all nodes, by name. `within`: the node replicates only this sublevel of its database. */
export type Cast = Readonly<Record<string, ReplicatorOptions & { within?: string }>>

const peersOf = (...hosts: string[]): Array<{ host: string, port: number }> => hosts.map((host) => ({ host, port: 3000 }))
const patience = { readTimeoutMs: 60_000, writeTimeoutMs: 60_000 }
const member = { ...patience, minConsensus: 1, failureTimeoutMs: 5000, peers: peersOf('a', 'b', 'c') }
const founder = { ...member, peers: peersOf('a', 'b', 'w') }
const keepsLittle = { ...member, logBytesMax: 65_536 }
/** One node with its log in files, and one with its log in the store. */
const pair = { a: { ...patience, peers: peersOf('b') }, b: { ...patience, peers: peersOf('a'), log: 'store' } } satisfies Cast
const trio = { a: member, b: { ...member, log: 'store' }, c: member } satisfies Cast
const eventual = { e: { consistency: 'eventual' }, f: { consistency: 'eventual', peers: peersOf('e') } } satisfies Cast
const piloted = { ...patience, failureTimeoutMs: 5000, peers: member.peers, autopilot: { members: 3 } }

export const casts = {
  writing: {
    a: founder,
    b: { ...founder, log: 'store' },
    w: { ...patience, peers: founder.peers, role: 'witness' },
    o: { ...patience, peers: peersOf('a'), role: 'observer' },
    p: { ...patience, peers: peersOf('b'), role: 'observer', sublevel: 'lists' }
  },
  copying: { a: keepsLittle, b: keepsLittle, c: keepsLittle },
  joining: { a: member, b: member, c: member, d: { ...member, peers: peersOf('a') } },
  sublevel: { a: { ...pair.a, within: 'shop' }, b: { ...pair.b, within: 'shop' } },
  expiring: trio,
  following: trio,
  archiving: trio,
  /** Two sites: the pair, and x alone. */
  exchanging: { ...pair, x: patience },
  eventual,
  mirroring: pair,
  adapters: pair,
  tables: pair,
  queues: pair,
  indexes: pair,
  lanes: pair,
  autopilot: { a: piloted, b: piloted, c: piloted, d: piloted },
  counting: eventual,
  uploading: { x: patience },
  /** Three sites. */
  downloading: { x: patience, y: patience, z: patience },
  program: { a: patience },
  stopped: { a: patience },
  dumping: { a: patience },
  sealing: { a: patience },
  defaults: { a: patience }
} satisfies Record<string, Cast>

export type SceneName = keyof typeof casts

/** Some nodes in this process, of any version, with their databases in one directory. */
export class Scene {
  readonly wires = new Wires()
  readonly facts: Facts
  readonly directory: string
  /** The whole database of each node, also where it replicates only a sublevel. */
  readonly databases = new Map<string, Database>()
  readonly nodes = new Map<string, SceneNode>()
  readonly #cast: Cast
  readonly #Replicator: SceneReplicator

  constructor (Replicator: SceneReplicator, cast: Cast, directory: string, facts: Facts = { cluster: '', clients: {}, outcomes: {} }) {
    this.#Replicator = Replicator
    this.#cast = cast
    this.directory = directory
    this.facts = facts
  }

  /** `Replicator`: of another version than the other nodes. */
  start (name: string, options: ReplicatorOptions = {}, Replicator = this.#Replicator): SceneNode {
    const { within, ...own } = this.#cast[name] as Cast[string]
    const address = own.role === 'observer' ? {} : { host: name, port: 3000 }
    const whole: Database = new ClassicLevel(join(this.directory, name))
    const db = within === undefined ? whole : whole.sublevel(within) as unknown as Database
    const node = Replicator(db, { ...own, ...address, name, transport: this.wires.transport, ...options })
    this.databases.set(name, whole)
    this.nodes.set(name, node)
    this.wires.set(name, node)
    return node
  }

  /** Resolves when they are ready, all of them. */
  async startAll (names = Object.keys(this.#cast), options: ReplicatorOptions = {}): Promise<SceneNode[]> {
    const nodes = names.map((name) => this.start(name, options))
    await Promise.all(nodes.map((node) => node.ready()))
    return nodes
  }

  async close (name: string): Promise<void> {
    this.wires.set(name, null)
    const node = this.nodes.get(name)
    this.nodes.delete(name)
    await node?.close()
    await this.databases.get(name)?.close()
  }

  async closeAll (): Promise<void> {
    await Promise.all([...this.nodes.keys()].map((name) => this.close(name)))
  }

  /** A client that does one put after the other. */
  async write (client: string, node: SceneNode, count = Infinity): Promise<void> {
    const counts = this.facts.clients[client] = { called: 0, acknowledged: 0 }
    while (counts.called < count) {
      const key = `${client}-${counts.called++}`
      await node.db.put(key, key)
      counts.acknowledged++
    }
  }

  /** The end of this process, at this very moment. `more`: facts that only this scene has. */
  die (node: SceneNode, more: object = {}): void {
    this.dieIn(node.stats().cluster, more)
  }

  /** The same for a scene whose nodes are in other processes. */
  dieIn (cluster: string, more: object = {}): void {
    this.facts.cluster = cluster
    writeFileSync(join(this.directory, 'facts.json'), JSON.stringify({ ...this.facts, ...more }))
    process.kill(process.pid, 'SIGKILL')
  }
}
