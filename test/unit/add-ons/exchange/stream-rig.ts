/** Stream couriers in virtual time, around replicas that hold nothing but a vector. */
import { Conditions, sleep } from '../../../../lib/base/wait.ts'
import type { WaitOptions } from '../../../../lib/base/wait.ts'
import type { Direction, OutgoingDelta, Receipt, Replica, SiteSummary } from '../../../../lib/add-ons/exchange/delta-transport.ts'
import type { Header } from '../../../../lib/add-ons/exchange/model/delta.ts'
import type { Vector } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { covers, EMPTY, intersection, union } from '../../../../lib/add-ons/exchange/model/vector.ts'
import type { StreamOptions } from '../../../../lib/add-ons/exchange/stream/index.ts'
import { StreamTransport } from '../../../../lib/add-ons/exchange/stream/index.ts'
import type { Internals } from '../../../../lib/replicator/internals.ts'
import type { Address } from '../../../../lib/net/network.ts'
import type { NetworkBehaviour } from '../../../../lib/tools/sim/fabric.ts'
import { Fabric } from '../../../../lib/tools/sim/fabric.ts'
import { SimProcess } from '../../../../lib/tools/sim/process.ts'
import { World } from '../../../../lib/tools/sim/world.ts'

type Call = 'standing' | 'export' | 'piece' | 'receive'

export class VectorReplica implements Replica {
  readonly cluster = ''
  readonly members = 1
  readonly name: string
  readonly site: string
  readonly env: SimProcess
  readonly writer: string
  revision = 0
  vector: Vector = EMPTY
  horizon: Vector = EMPTY
  inbox: SiteSummary['inbox'] = null
  /** Of the deltas that it exports. */
  shape = { pieces: 1, bytes: 100 }
  /** These calls reject. */
  faults: Partial<Record<Call, Error>> = {}
  /** How long these calls take, if not 1 ms. */
  delays: Partial<Record<Call, number>> = {}
  readonly calls: Record<Call, number> = { standing: 0, export: 0, piece: 0, receive: 0 }
  readonly receipts: Receipt[] = []
  readonly open = new Set<OutgoingDelta>()
  running = 0
  readonly #changes: Conditions

  constructor (env: SimProcess, name: string) {
    this.env = env
    this.name = name
    this.site = env.name
    this.writer = env.randomBytes(8).toHex()
    this.#changes = new Conditions(env)
  }

  write (count = 1): void { this.set(new Map(this.vector).set(this.writer, (this.vector.get(this.writer) ?? 0) + count)) }

  set (vector: Vector): void {
    this.vector = vector
    this.revision++
    this.#changes.check()
  }

  async changed (revision: number, options?: WaitOptions): Promise<boolean> {
    return await this.#changes.until(() => this.revision !== revision, options)
  }

  async summary (): Promise<SiteSummary> {
    const { vector, inbox } = this
    await this.#call('standing')
    return { vector, inbox, bytes: 0 }
  }

  async export (since: Vector): Promise<OutgoingDelta | null> {
    const { name, site, vector, horizon, shape } = this
    await this.#call('export')
    if (covers(since, vector)) return null
    const id = this.env.randomBytes(8).toHex()
    const range: Header['range'] = [new Uint8Array(0), new Uint8Array(0)]
    let next = 0
    const outgoing: OutgoingDelta = {
      header: { id, name, site, range, schema: 1, since: intersection(since, vector), vector, horizon },
      piece: async number => {
        if (!this.open.has(outgoing) || number > next || number >= shape.pieces) throw new Error(`no piece ${number}`)
        await this.#call('piece')
        next = Math.max(next, number + 1)
        const [bytes, isLast] = [new Uint8Array(shape.bytes), number === shape.pieces - 1]
        bytes.set([number, Number(isLast)])
        return { bytes, isLast }
      },
      close: async () => { this.open.delete(outgoing) }
    }
    this.open.add(outgoing)
    return outgoing
  }

  check (): void {}

  async receive (header: Header, [number, isLast]: Uint8Array): Promise<Receipt> {
    await this.#call('receive')
    const receipt = this.#take(header, number as number, isLast === 1)
    this.receipts.push(receipt)
    return receipt
  }

  #take ({ id, since, vector, horizon }: Header, number: number, isLast: boolean): Receipt {
    if (covers(this.vector, vector)) return 'known'
    if (!covers(this.vector, since) || number !== (this.inbox?.id === id ? this.inbox.pieces : 0)) return 'stale'
    if (!isLast && this.inbox !== null && this.inbox.id !== id) return 'busy'
    if (!isLast) {
      this.inbox = { id, pieces: number + 1 }
      return 'stored'
    }
    if (number > 0) this.inbox = null
    this.horizon = union(this.horizon, horizon)
    this.set(union(this.vector, vector))
    return 'applied'
  }

  async #call (call: Call): Promise<void> {
    this.calls[call]++
    this.running++
    await sleep(this.env, this.delays[call] ?? 1)
    this.running--
    if (this.faults[call] !== undefined) throw this.faults[call]
  }
}

export interface RigNode {
  readonly replica: VectorReplica
  readonly courier: StreamTransport
  readonly errors: Array<Error & { code?: string }>
  /** Like `connect b`. */
  readonly events: string[]
}

export interface NodeOptions extends StreamOptions {
  readonly dials?: readonly string[]
  readonly direction?: Direction
  readonly name?: string
  /** For another node of an existing site. */
  readonly replica?: VectorReplica
  readonly network?: Internals['network']
}

export class Rig {
  readonly world: World
  readonly fabric: Fabric
  /** The sizes of all frames on the simulated network. */
  readonly frames: number[] = []

  constructor (network: Partial<NetworkBehaviour> = {}, seed = 1) {
    this.world = new World(seed)
    this.fabric = new Fabric(this.world, network)
    const delay = this.fabric.delay.bind(this.fabric)
    this.fabric.delay = (from, to, bytes) => {
      if (bytes > 0) this.frames.push(bytes)
      return delay(from, to, bytes)
    }
  }

  add (host: string, { dials = [], direction = 'both', name = 'test', ...options }: NodeOptions = {}): RigNode {
    const { fabric } = this
    const env = new SimProcess(this.world, host, 1)
    const replica = options.replica ?? new VectorReplica(env, name)
    const [errors, events]: [Error[], string[]] = [[], []]
    const note = (event: string) => (address: Address): void => { events.push(`${event} ${address.host}`) }
    const courier = new StreamTransport(
      { replica, direction, onError: error => { errors.push(error) } },
      { peers: dials.map(host => ({ host, port: 1 })), ...options },
      {
        env,
        resolver: fabric.dns.resolverOf(env),
        network: options.network ?? (settings => fabric.plug(env, settings.failAfter, settings.failureTimeoutMs))
      },
      { onConnect: note('connect'), onDisconnect: note('disconnect'), onReconnect: note('reconnect'), onFail: note('fail') }
    )
    return { replica, courier, errors, events }
  }

  /** Returns whether the condition came true in time. */
  async until (condition: () => boolean, withinMs = 60_000): Promise<boolean> {
    return await this.world.run(condition, this.world.now + withinMs)
  }

  async pass (ms: number): Promise<void> { await this.until(() => false, ms) }

  /** `'done'`, `'pending'`, or the code that it rejects with. */
  async outcome (promise: Promise<unknown>, withinMs = 60_000): Promise<string> {
    let outcome = 'pending'
    promise.then(() => { outcome = 'done' }, (error: Error & { code?: string }) => { outcome = error.code ?? error.message })
    await this.until(() => outcome !== 'pending', withinMs)
    return outcome
  }

  async flush (node: RigNode, withinMs?: number): Promise<string> {
    return await this.outcome(flushOf(node), withinMs)
  }
}

export async function flushOf ({ courier, replica }: RigNode, signal = new AbortController().signal): Promise<void> {
  await courier.flush(replica.vector, signal)
}

export function has (a: RigNode, b: RigNode): boolean {
  return covers(a.replica.vector, b.replica.vector)
}

export function codesOf ({ errors }: RigNode): Array<string | undefined> {
  return errors.map(({ code }) => code)
}
