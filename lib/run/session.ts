/**
 * The supervisor's end of one thread's connection. A write to a local LevelDB takes microseconds, so programs get away
 * with not awaiting it. Here, calls therefore take effect in the order in which they were made: they start in that
 * order, and a call waits for the earlier ones that it could notice. The fence commits writes in the order of their
 * start. See `spec/run.md`.
 */
import type { Duplex } from 'node:stream'
import { realEnvironment } from '../base/env.ts'
import { Conditions } from '../base/wait.ts'
import type { KeyRange } from './key-counts.ts'
import { KeyCounts, textOf } from './key-counts.ts'
import { LevelError, Refusal } from './level-error.ts'
import type { Log } from './log.ts'
import { Postponed } from './postponed.ts'
import type { Frame, Item } from './protocol.ts'
import { calls, decodeFrame, encodeFrame, frameSplitter, replies } from './protocol.ts'
import type { Backend, Step } from './steps.ts'
import { Steps } from './steps.ts'
import { ITEMS_MAX } from './writes.ts'

/** Concurrent steps that load values, on one connection. */
const LOADS_MAX = 8
/** No step loads values while the program has this many bytes of replies to read. */
const UNREAD_BYTES_MAX = 2 ** 20
/** No write starts while those of all connections weigh this much, since the node would refuse it, unlike LevelDB. */
const WRITES_WEIGHT_MAX = 16 * 2 ** 20

/** The state that the sessions of a term share. */
export class SharedState {
  /** Checked whenever a step has settled, or a socket has drained. */
  readonly progress = new Conditions(realEnvironment)
  /** The sum of the running writes' weights. */
  writesWeight = 0
  /** Once a call has failed, no other starts. */
  failure: Error | null = null
  readonly #onFailure: (error: Error) => void

  constructor (onFailure: (error: Error) => void) { this.#onFailure = onFailure }

  /** Also resolves at a failure. */
  until (condition: () => boolean): Promise<unknown> {
    return this.progress.until(() => this.failure !== null || condition())
  }

  fail (error: Error): void {
    if (this.failure !== null) return
    this.#onFailure(this.failure = error)
    this.progress.check()
  }
}

export class ProgramSession {
  /** Resolves when the connection has ended, its calls have settled, and its directories are released. */
  readonly ended: Promise<void>
  isConnected = true
  readonly #socket: Duplex
  readonly #shared: SharedState
  readonly #steps: Steps
  readonly #log: Log
  #queue: Buffer[] = []
  #isStarting = false
  /** The numbers of running steps: all, those that read or write, and those that load values. */
  readonly #running = { all: 0, ordered: 0, writes: 0, loads: 0 }
  /** The keys of the running reads and writes, in Latin-1. */
  readonly #keys = { read: new KeyCounts(), written: new KeyCounts() }
  /** Only a main thread is watched: a pool's idle workers block on purpose. */
  #isWatched = false
  #isPinged = false
  #silentTicks = 0
  #exitCode: number | undefined

  constructor (socket: Duplex, backend: Backend, shared: SharedState) {
    this.#socket = socket
    this.#shared = shared
    this.#log = backend.log
    ignoreWriteErrors(socket)
    this.#steps = new Steps({ ...backend, released: async () => this.isConnected && await backend.released() })
    socket.on('data', frameSplitter(frame => { this.#onFrame(frame) })).on('drain', () => { shared.progress.check() })
    // A process that is killed resets its connection.
    this.ended = new Promise(resolve => socket.on('end', resolve).on('error', resolve).on('close', resolve))
      .then(() => this.#end())
  }

  /** Call it once a second. Returns for how many seconds the thread's event loop has not turned. */
  tick (): number {
    if (!this.#isWatched || !this.isConnected) return 0
    if (!this.#isPinged) this.#send(replies.ping, 0, [])
    // A thread that waits for the node is not to blame.
    else if (this.#running.all === 0 || !this.#hasRoom()) this.#silentTicks++
    this.#isPinged = true
    return this.#silentTicks
  }

  /** Once the session has ended: whether its process has failed or was killed. */
  get hasCrashed (): boolean { return this.#isWatched && this.#exitCode !== 0 }

  disconnect (): void { this.#socket.destroy() }

  #onFrame (frame: Buffer): void {
    const type = frame[4]
    if (type === calls.pong) {
      this.#isPinged = false
      this.#silentTicks = 0
    } else if (this.#queue.push(frame) === 1) {
      if (this.#isStarting) this.#shared.progress.check()
      else this.#startAll().catch((error: Error) => { this.#shared.fail(error) })
    }
  }

  async #startAll (): Promise<void> {
    this.#isStarting = true
    // A call can arrive before this task continues.
    while (this.#queue.length > 0 && this.#shared.failure === null) await this.#startQueued(null)
    this.#isStarting = false
    this.#shared.progress.check()
  }

  /** Starts the queued calls, or during a `clear()` those that `postponed` does not take. */
  async #startQueued (postponed: Postponed | null): Promise<void> {
    const shared = this.#shared
    const goesOn = (): boolean => shared.failure === null && (postponed === null || this.#running.writes > 0)
    for (let frame; goesOn() && (frame = this.#queue.shift()) !== undefined;) {
      // A decoded batch takes many times the memory of its frame.
      if (frame[4] === calls.write && postponed === null) {
        while (shared.failure === null && !this.#mayWrite()) await shared.until(() => this.#mayWrite())
      }
      const call = decodeFrame(frame, ITEMS_MAX)
      if (postponed?.takes(frame, this.#steps.footprintOf(call.type, call.items)) === true) continue
      const step = this.#stepOf(call)
      const written = step.writes?.map(textOf) ?? []
      const mayStart = this.#conditionOf(step, written)
      // Another session may take the room between the check and this task's turn.
      while (shared.failure === null && !mayStart()) await shared.until(mayStart)
      const prepared = shared.failure === null ? step.prepare?.() : undefined
      if (prepared !== undefined) await this.#run(0, { run: () => prepared.then(() => {}) }, [])
      if (shared.failure !== null) break
      const running = this.#run(call.id, step, written)
      if (step.clears !== undefined) await this.#readDuring(running, new Postponed(step.clears))
      else if (step.isBarrier === true) await running
    }
  }

  async #readDuring (clearing: Promise<void>, postponed: Postponed): Promise<void> {
    const [shared, isClearing] = [this.#shared, (): boolean => this.#running.writes > 0]
    while (shared.failure === null && isClearing()) {
      await this.#startQueued(postponed)
      await shared.until(() => !isClearing() || this.#queue.length > 0)
    }
    await clearing
    this.#queue = [...postponed.frames, ...this.#queue]
  }

  #stepOf ({ type, items }: Frame): Step {
    if (type === calls.hello) {
      this.#steps.pid = items[0] as number
      this.#isWatched = items[1] === 1
      return { run () {} }
    }
    if (type === calls.exit) return { run: () => { this.#exitCode = items[0] as number } }
    // The writes before a refusal are stored.
    if (type === calls.refuse) return { isBarrier: true, run: () => { throw new Error(String(items[0])) } }
    try {
      return this.#steps.stepOf(type, items)
    } catch (error) {
      return { run: () => { throw error } }
    }
  }

  /** No later step starts while this one waits, so each of these conditions stays true once it is. */
  #conditionOf ({ reads, writes, isBarrier, loads }: Step, written: string[]): () => boolean {
    const [running, keys] = [this.#running, this.#keys]
    const followsReads = isBarrier === true || written.some(key => keys.read.has(key))
    const followsWrites = running.writes > 0 && reads !== undefined &&
      (Array.isArray(reads)
        ? reads.some(key => keys.written.has(textOf(key)))
        : keys.written.hasAnyIn(reads as KeyRange))
    return () => !(followsReads && running.ordered > 0) && !(followsWrites && running.writes > 0) &&
      (loads !== true || (running.loads < LOADS_MAX && this.#hasRoom())) &&
      (writes === undefined || this.#mayWrite())
  }

  #mayWrite (): boolean { return this.#shared.writesWeight < WRITES_WEIGHT_MAX }

  async #run (id: number, step: Step, written: string[]): Promise<void> {
    const count = (read: string[], change: 1 | -1): void => {
      const [running, isWrite] = [this.#running, step.writes !== undefined]
      if (step.isDetached !== true) running.all += change
      if (isWrite || step.loads === true) running.ordered += change
      if (step.loads === true) running.loads += change
      if (isWrite) running.writes += change
      this.#shared.writesWeight += change * (step.weight ?? 0)
      this.#keys.read.add(read, change)
      this.#keys.written.add(written, change)
    }
    const sendPart = async (items: Item[]): Promise<void> => {
      this.#send(replies.part, id, items)
      await this.#shared.until(() => this.#hasRoom())
    }
    /** Null for a step that has ended at its start, like most gets, since nothing can wait for it. */
    let read: string[] | null = null
    try {
      let result = step.run(sendPart)
      if (result instanceof Promise) {
        count(read = Array.isArray(step.reads) ? step.reads.map(textOf) : [], 1)
        result = await result
      }
      if (id !== 0) this.#send(replies.result, id, result ?? [])
    } catch (error) {
      if (error instanceof Refusal) {
        const { message, code } = error
        this.#log.write('error', `A call of the program is refused. ${message}`, { event: 'call-refused', code }, code)
      }
      // Programs do not expect LevelDB to fail, and many would ignore it.
      if (!(error instanceof LevelError)) this.#shared.fail(error as Error)
      else if (id !== 0) this.#send(replies.error, id, [error.message, error.code])
    }
    if (read !== null) count(read, -1)
    this.#shared.progress.check()
  }

  #hasRoom (): boolean { return !this.isConnected || this.#socket.writableLength < UNREAD_BYTES_MAX }

  /** The replies of one tick share a system call. */
  #send (type: number, id: number, items: readonly Item[]): void {
    const socket = this.#socket
    if (!socket.writable || this.#shared.failure !== null) return
    if (socket.writableCorked === 0) {
      socket.cork()
      process.nextTick(() => { socket.uncork() })
    }
    socket.write(encodeFrame(type, id, items))
  }

  /** The calls that have arrived still run, like the writes that a killed process has handed to the kernel. */
  async #end (): Promise<void> {
    const shared = this.#shared
    this.isConnected = false
    this.#socket.destroy()
    shared.progress.check()
    await shared.until(() => !this.#isStarting && this.#running.all === 0)
    // Even after a failure, because the term's database would close all snapshots at once, and exhaust the heap.
    await this.#steps.closeAll().catch((error: Error) => { shared.fail(error) })
  }
}

/**
 * A reply to a thread that has ended fails, and a stream that fails stops reading. That would lose the thread's last
 * calls, so only the reading side may end the connection.
 */
function ignoreWriteErrors (socket: Duplex): void {
  const [write, writev] = [socket._write.bind(socket), socket._writev?.bind(socket)]
  socket._write = (chunk, encoding, done) => { write(chunk, encoding, () => { done() }) }
  if (writev !== undefined) socket._writev = (chunks, done) => { writev(chunks, () => { done() }) }
}
