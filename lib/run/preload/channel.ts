import { readSync, writeSync } from 'node:fs'
import type { Socket } from 'node:net'
import { connect } from 'node:net'
import { setTimeout } from 'node:timers'
import { isMainThread } from 'node:worker_threads'
import type { DecodedItem, Item } from '../protocol.ts'
import {
  CALL_BYTES_MAX, calls, decodeFrame, encodeFrame, frameLength, frameSplitter, replies, WINDOW
} from '../protocol.ts'

/** Captured before the program can replace them, as Bluebird and fake timers do. */
const [NativePromise, nextTick, later] = [Promise, process.nextTick, setTimeout]
/** How long a frame of `tellLater()` waits for another one, and how many bytes may wait. */
const HELD_MAX = { ms: 20, bytes: 16 * 2 ** 10 }

interface Pending {
  readonly bytes: number
  readonly resolve: (items: DecodedItem[]) => void
  readonly reject: (error: Error) => void
  items: DecodedItem[]
}

/** Node.js has no public way to read or write a socket synchronously. */
interface PipeHandle {
  readonly fd: number
  setBlocking (isBlocking: boolean): number
}

/**
 * One thread's connection to the supervisor. Calls arrive in order. Each that can change data is written before it
 * returns, so none stays behind in this process. Replies come through the event loop, except while the thread blocks:
 * for a synchronous call, for room in the window, and at its exit.
 */
export class Channel {
  readonly #socket: Socket
  readonly #pipe: PipeHandle
  readonly #buffer = Buffer.allocUnsafeSlow(65_536)
  readonly #split = frameSplitter(frame => { this.#onFrame(frame) })
  readonly #pending = new Map<number, Pending>()
  #pendingBytes = 0
  /** The bytes sent by `tell()` since the last call with a reply. The next such call carries them in the window. */
  #toldBytes = 0
  /** The frames that go out with the next one. */
  readonly #held = { frames: [] as Buffer[], bytes: 0, hasTimer: false, hasTick: false }
  #lastId = 0
  #lastHandle = 0
  #isExiting = false

  constructor (path: string, usesLevel = true) {
    const onread = { buffer: this.#buffer, callback: (length: number) => this.#onData(length) }
    // A connection to a local socket is established, or has failed, when `connect()` returns.
    this.#socket = connect({ path, onread }).on('error', loseSupervisor).on('end', loseSupervisor).unref()
    this.#pipe = (this.#socket as unknown as { _handle: PipeHandle })._handle
    this.tell(calls.hello, [process.pid, isMainThread && usesLevel])
    // LevelDB's threads finish the queued writes before the process ends, so from here on each call waits for all.
    process.on('exit', code => {
      this.#isExiting = true
      this.#call(calls.exit, [Number(code)], () => {}, () => {})
    })
  }

  newHandle (): number { return ++this.#lastHandle }

  ask (type: number, items: readonly Item[]): Promise<DecodedItem[]> {
    return new NativePromise((resolve, reject) => { this.#call(type, items, resolve, reject) })
  }

  /** Like `ask()`, for a call without an effect. Behind an unanswered call, those of one tick share a system call. */
  read (type: number, items: readonly Item[]): Promise<DecodedItem[]> {
    return new NativePromise((resolve, reject) => { this.#call(type, items, resolve, reject, this.#pending.size > 0) })
  }

  askSync (type: number, items: readonly Item[]): DecodedItem[] {
    let outcome: DecodedItem[] | Error | undefined
    const settle = (settled: DecodedItem[] | Error): void => { outcome = settled }
    this.#call(type, items, settle, settle)
    this.#blockUntil(() => outcome !== undefined)
    if (outcome instanceof Error) throw outcome
    return outcome ?? []
  }

  /** Sends a call without a result. It can fail only on a closed handle, which the next read of that handle reports. */
  tell (type: number, items: readonly Item[]): void {
    this.tellLater(type, items)
    this.#flush()
  }

  /** Like `tell()`, but shares the system call of the next frame, if that follows soon. */
  tellLater (type: number, items: readonly Item[]): void {
    if (this.#toldBytes > WINDOW.bytes / 16) return this.#call(type, items, () => {}, () => {})
    const frame = this.#encode(type, 0, items)
    this.#toldBytes += frame.length
    this.#hold(frame)
    if (this.#held.hasTimer) return
    this.#held.hasTimer = true
    later(() => {
      this.#held.hasTimer = false
      this.#flush()
    }, HELD_MAX.ms).unref()
  }

  /** Has the supervisor end the program. An exception would not do, since many programs ignore errors. */
  refuse (message: string): never {
    this.#write(encodeFrame(calls.refuse, 0, [message]))
    this.#blockUntil(() => false)
    return loseSupervisor()
  }

  #call (
    type: number, items: readonly Item[], resolve: Pending['resolve'], reject: Pending['reject'], mayWait = false
  ): void {
    const id = this.#lastId = this.#lastId % 0xffff_ffff + 1
    const frame = this.#encode(type, id, items)
    this.#blockUntil(() => this.#pending.size < WINDOW.calls && this.#pendingBytes < WINDOW.bytes)
    const bytes = frame.length + this.#toldBytes
    this.#toldBytes = 0
    this.#pendingBytes += bytes
    if (this.#pending.set(id, { bytes, resolve, reject, items: [] }).size === 1) this.#socket.ref()
    if (mayWait) this.#writeAtTick(frame)
    else this.#write(frame)
    if (this.#isExiting) this.#blockUntil(() => this.#pending.size === 0)
  }

  #encode (type: number, id: number, items: readonly Item[]): Buffer {
    const length = frameLength(items)
    if (length > CALL_BYTES_MAX) this.refuse(`A call of the program has ${length} bytes, too many to replicate`)
    return encodeFrame(type, id, items, length)
  }

  #hold (frame: Buffer): void {
    this.#held.frames.push(frame)
    if ((this.#held.bytes += frame.length) > HELD_MAX.bytes) this.#flush()
  }

  #writeAtTick (frame: Buffer): void {
    this.#hold(frame)
    if (this.#held.hasTick) return
    this.#held.hasTick = true
    nextTick(() => {
      this.#held.hasTick = false
      this.#flush()
    })
  }

  #write (frame: Buffer): void {
    // A large frame is not copied.
    if (frame.length > HELD_MAX.bytes) this.#flush()
    this.#held.frames.push(frame)
    this.#flush()
  }

  #flush (): void {
    const { frames } = this.#held
    if (frames.length === 0) return
    const frame = frames.length === 1 ? frames[0] as Buffer : Buffer.concat(frames)
    frames.length = this.#held.bytes = 0
    let written = 0
    const writeSome = (): void => { written += writeSync(this.#pipe.fd, frame, written) }
    attempt(writeSome)
    if (written < frame.length) this.#repeatBlocking(writeSome, () => written === frame.length)
  }

  #blockUntil (isDone: () => boolean): void {
    if (isDone()) return
    this.#flush()
    this.#repeatBlocking(() => { this.#onData(readSync(this.#pipe.fd, this.#buffer) || loseSupervisor()) }, isDone)
  }

  #repeatBlocking (step: () => void, isDone: () => boolean): void {
    this.#pipe.setBlocking(true)
    while (!isDone()) attempt(step)
    this.#pipe.setBlocking(false)
  }

  #onData (length: number): true {
    this.#split(Buffer.from(this.#buffer.subarray(0, length)))
    return true
  }

  /** Runs none of the program's code, so it is safe while the thread blocks. */
  #onFrame (frame: Buffer): void {
    const { type, id, items } = decodeFrame(frame)
    // The answer waits for the next tick, since it has to show that the event loop turns. It is outside the window,
    // because the supervisor neither queues it nor replies.
    if (type === replies.ping) return nextTick(() => { this.#write(encodeFrame(calls.pong, 0, [])) })
    const call = this.#pending.get(id) as Pending
    if (call.items.length === 0) call.items = items
    else for (const item of items) call.items.push(item)
    if (type === replies.part) return
    this.#pending.delete(id)
    this.#pendingBytes -= call.bytes
    if (this.#pending.size === 0) this.#socket.unref()
    if (type === replies.result) return call.resolve(call.items)
    const [message, code] = items
    call.reject(Object.assign(new Error(String(message)), code !== undefined && { code: String(code) }))
  }
}

function attempt (systemCall: () => void): void {
  try {
    systemCall()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code !== 'EAGAIN' && code !== 'EINTR') loseSupervisor()
  }
}

function loseSupervisor (): never {
  return die('it has no connection to its supervisor')
}

/** Ends the process, which must not keep answering from memory. */
export function die (why: string): never {
  try {
    writeSync(2, `quorum-level run: process ${process.pid} ends, because ${why}\n`)
  } finally {
    process.kill(process.pid, 'SIGKILL')
  }
  return process.abort()
}
