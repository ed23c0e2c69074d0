import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { LinkHandler, RpcLink } from '../../net/rpc-link.ts'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.ts'
import type { Admission, CallName, Failure } from '../../wire/client-messages.ts'
import { addresses, callName, calls, ERROR_CHARS_MAX, failure, progress } from '../../wire/client-messages.ts'
import type { Codec } from '../../wire/codec.ts'
import type { Method } from '../../wire/rpc-frame.ts'
import { scratchSlab } from '../../wire/slab.ts'
import { Calls } from './calls.ts'
import type { Host } from './host.ts'
import type { Rights } from './rights.ts'
import type { ClientStats } from './stats.ts'

const CALLS_MAX = fixedLimits.clientCalls.value
const BYTES_MAX = fixedLimits.clientBytes.value
/** So many reads of one client run at a time, and none begins while the client leaves answers unread. */
const READS_MAX = 16
/** A frame of answers is sent as soon as it is larger than this. */
const FRAME_BYTES = 256 * 1024

const noBytes = new Uint8Array(0)

/** What the sessions of a node share. */
export interface SessionOwner {
  readonly host: Host
  readonly counts: Pick<ClientStats, 'calls' | 'refusals'>
  /** The bytes of the unanswered calls of all clients. */
  callBytes: number
  /** The unread answers of a client have grown, or shrunk, by so many bytes. */
  onUnread (bytes: number): void
  onClosed (session: ClientSession): void
}

/** The connection of one client: decodes its calls, keeps them within the limits, and batches the answers. */
export class ClientSession implements LinkHandler {
  readonly rights: Rights
  /** The calls that are not answered. */
  pending = 0
  /** The bytes that were sent since the transport asked for a pause. */
  unread = 0
  readonly #owner: SessionOwner
  readonly #link: RpcLink
  readonly #calls: Calls
  /** The reads that wait for their turn. */
  readonly #paced: Array<() => void> = []
  #reads = 0
  #pendingBytes = 0
  #frame: ByteWriter | null = null
  /** The applied position that `#frame` begins with. */
  #frameApplied = 0
  #heardAt: number

  constructor (owner: SessionOwner, link: RpcLink, rights: Rights, clientId: string, leaseMs: number) {
    this.rights = rights
    this.#owner = owner
    this.#link = link
    this.#calls = new Calls(owner.host, rights, clientId, leaseMs, read => this.#pace(read))
    this.#heardAt = owner.host.kernel.env.now()
    link.handler = this
    // A client that only reads has no large calls.
    link.acceptPayloads(() => rights.isReadOnly ? BYTES_MAX / 4 : BYTES_MAX)
  }

  get handles (): number { return this.#calls.handles.size }
  /** The bytes of a frame that is still arriving. */
  get partial (): number { return this.#link.partial }

  close (error: ReplicatorError): void { this.#link.destroy(error) }

  closeUnusedSince (time: number): void {
    if (this.#heardAt < time) this.close(new ReplicatorError(codes.timeout, 'The client was idle'))
    else this.#calls.handles.closeUnusedSince(time)
  }

  tellMembers (members: Admission['members']): void {
    this.#answer(0, addresses, members, true)
  }

  onCall (method: Method, payload: Uint8Array): void {
    this.#heardAt = this.#owner.host.kernel.env.now()
    if (method === 'ping') {
      if (this.unread === 0) this.#send('ping', noBytes)
      return
    }
    if (method !== 'frame') throw new WireError(`"${method}" after the handshake`)
    for (const reader = new ByteReader(payload); reader.remaining > 0 && this.#link.error === null;) {
      const [start, id, name] = [reader.offset, reader.varint(), callName.read(reader)]
      if (id === 0) reader.fail('a call without a number')
      const args: unknown = calls[name].args.read(reader)
      void this.#run(id, name, args, reader.offset - start)
    }
  }

  onDrain (): void {
    this.#owner.onUnread(-this.unread)
    this.unread = 0
    this.#startReads()
  }

  onClose (): void {
    this.#owner.onClosed(this)
    this.#calls.stop()
    this.onDrain()
  }

  async #run (id: number, name: CallName, args: unknown, bytes: number): Promise<void> {
    const owner = this.#owner
    owner.counts.calls++
    this.pending++
    this.#pendingBytes += bytes
    owner.callBytes += bytes
    try {
      // A client must always be able to give back what it holds.
      if (name !== 'close' || this.unread > 0) this.#assertRoom(bytes)
      const result = await this.#calls[name](args as never)
      this.#answer(id, calls[name].result as Codec<unknown>, result, true)
    } catch (error) {
      this.#fail(id, error as Error)
    } finally {
      this.pending--
      this.#pendingBytes -= bytes
      owner.callBytes -= bytes
    }
  }

  #assertRoom (bytes: number): void {
    const isFull = this.pending > CALLS_MAX || (this.#pendingBytes > BYTES_MAX && this.#pendingBytes > bytes)
    if (!isFull && this.#owner.callBytes <= fixedLimits.clientsBytes.value) return
    const whose = isFull ? 'this client' : 'all clients'
    const message = `Too many calls of ${whose} wait on the node: wait for some of them first`
    const error = new ReplicatorError(codes.queueFull, message, { outcome: 'aborted' })
    // Refusals would pile up, too.
    if (isFull && this.unread > 0) this.close(error)
    throw error
  }

  #fail (id: number, error: Error): void {
    if (error instanceof WireError) return this.close(new ReplicatorError(codes.protocol, error.message))
    const described = failureOf(error)
    const { refusals } = this.#owner.counts
    if (described.code === codes.unauthorized) refusals.rights++
    if (described.code === codes.queueFull) refusals.limit++
    this.#answer(id, failure, described, false)
  }

  #answer<Value> (id: number, codec: Codec<Value>, value: Value, isResult: boolean): void {
    if (this.#link.error !== null) return
    const answer = new ByteWriter(256, scratchSlab)
    answer.varint(id)
    answer.flag(isResult)
    codec.write(answer, value)
    if (answer.length > BYTES_MAX - 2 * FRAME_BYTES) {
      throw new ReplicatorError(codes.tooLarge, `An answer of ${answer.length} bytes is too large for a client`)
    }
    const { serving, kernel } = this.#owner.host
    // A lock's fencing token must not be before the state that an answer has read.
    if (serving.applied !== this.#frameApplied) this.#flush()
    if (this.#frame === null) {
      const applied = this.#frameApplied = serving.applied
      this.#frame = new ByteWriter(answer.length + 16, scratchSlab)
      progress.write(this.#frame, { age: serving.age, applied })
      // The only pending call is answered at once. Others that end in this turn share the frame.
      if (this.pending > 1 || id === 0) kernel.env.nextTurn(() => { this.#flush() })
    }
    this.#frame.raw(answer.finish())
    if (this.pending <= 1 || this.#frame.length > FRAME_BYTES) this.#flush()
  }

  #flush (): void {
    const frame = this.#frame
    this.#frame = null
    if (frame !== null) this.#send('frame', frame.finish())
  }

  #send (method: Method, payload: Uint8Array): void {
    if (this.#link.send(method, payload)) return
    this.unread += payload.length + 1
    this.#owner.onUnread(payload.length + 1)
  }

  async #pace<Result> (read: () => Promise<Result>): Promise<Result> {
    if (this.#reads < READS_MAX && this.unread === 0) this.#reads++
    else await new Promise<void>(resolve => { this.#paced.push(resolve) })
    try {
      if (this.#link.error !== null) throw this.#link.error
      return await read()
    } finally {
      this.#reads--
      // After the answer of this read, which may fill the transport.
      if (this.#paced.length > 0) this.#owner.host.kernel.env.nextTurn(() => { this.#startReads() })
    }
  }

  #startReads (): void {
    while (this.#reads < READS_MAX && this.unread === 0 && this.#paced.length > 0) {
      this.#reads++
      this.#paced.shift()?.()
    }
  }
}

export function failureOf (error: Error): Failure {
  const { name, code, outcome, transaction } = error as Partial<ReplicatorError>
  const message = String(error.message).slice(0, ERROR_CHARS_MAX)
  return { name: String(name), code: typeof code === 'string' ? code : '', message, outcome, transaction }
}
