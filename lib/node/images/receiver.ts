import type { Timer } from '../../base/env.ts'
import { sleep } from '../../base/wait.ts'
import type { Input } from '../../core/model/effects.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { ImageLayout } from '../../store/leveldb/manifest-writer.ts'
import { bytesOf } from '../../store/leveldb/manifest-writer.ts'
import { StagedImage } from '../../store/leveldb/staged-image.ts'
import { storeError } from '../../store/store-error.ts'
import type { Disk } from '../disk.ts'
import type { ImageContext } from './context.ts'
import type { Answer, Request } from './messages.ts'

/**
 * A node that is still not ready after this many images falls back to transferring entries, during which it follows the
 * log.
 */
const ATTEMPTS_MAX = 3
const ANSWER_TIMEOUT_MS = 120_000
/** A lost source is awaited for this many failure timeouts. */
const RECONNECT_TIMEOUTS = 3
/** How long an installation waits for the store to become idle. */
const HOLD_MS = 10_000
const HOLD_POLL_MS = 5
const KEEPALIVE_MS = 1000

type Call = Omit<Request & { type: 'open' }, 'id'> | Omit<Request & { type: 'read' }, 'id'>
type Outcome = (Input & { type: 'imaged' })['image']

/** Downloads an image and installs it as this node's data. On failure, the core falls back to transferring entries. */
export class ImageReceiver {
  readonly #context: ImageContext
  /** Starts at a random value, because answers to an earlier incarnation may still arrive. */
  #lastId: number
  #call: { readonly peer: MemberId, readonly id: number, answer: Answer | null } | null = null
  /** The number of images offered since this node was last ready. */
  #attempts = 0
  /** Counts the calls of `take()`. */
  #transfers = 0

  constructor (context: ImageContext) {
    this.#context = context
    this.#lastId = context.host.env.randomBytes(6).reduce((id, byte) => 256 * id + byte, 0)
  }

  take (source: MemberId, applied: number): void {
    this.#context.track(this.#take(source, applied, ++this.#transfers))
  }

  onAnswer (from: MemberId, answer: Answer): void {
    if (this.#call?.peer === from && this.#call.id === answer.id) this.#call.answer = answer
  }

  /**
   * Disables images after a restart has interrupted a snapshot transfer: only a transfer of entries could resume after
   * another restart.
   */
  onInterrupted (): void { this.#attempts = ATTEMPTS_MAX }

  onReady (): void { this.#attempts = 0 }

  async #take (source: MemberId, applied: number, transfer: number): Promise<void> {
    const { host, database, changed, signal, send, warn } = this.#context
    const core = this.#context.core()
    const isAsked = this.#attempts < ATTEMPTS_MAX && database.canReopen && host.links.imageSession(source) !== null
    const image = await (isAsked ? this.#receive(source, applied) : Promise.resolve(null)).catch((error: unknown) => {
      warn('This node has given up an image of the data, and restarts the snapshot transfer', error)
      return null
    })
    if (signal.aborted) return
    if (isAsked && image === null) send(source, { type: 'close' })
    host.input({ type: 'imaged', from: source, image })
    if (image === null) return
    const isReplaced = (): boolean => transfer !== this.#transfers
    const isOver = (): boolean => isReplaced() || core.ready || (core.complete && core.progress === null)
    while (!await changed.until(isOver, { timeoutMs: KEEPALIVE_MS })) {
      send(source, { type: 'keep', applied: core.applied })
    }
    if (!isReplaced()) send(source, { type: 'close' })
  }

  async #receive (source: MemberId, applied: number): Promise<Outcome> {
    const { host, database, warn } = this.#context
    await this.#context.cleanedUp()
    const offer = await this.#request(source, { type: 'open', applied })
    if (offer?.type !== 'offer') return null
    this.#attempts++
    const staged = await StagedImage.create(database.location, database.Store, offer.layout)
    let stopKeepalives = (): void => {}
    try {
      await this.#download(source, offer.id, offer.layout, staged)
      stopKeepalives = this.#keepAlive(source, applied)
      await this.#check(staged)
      const high = await staged.strip(applied)
      await this.#install(staged, high)
      host.info.disk?.onImage()
      return { high, isUnconfirmed: offer.isUnconfirmed }
    } finally {
      await staged.remove(database.isOpen).catch((error: unknown) => {
        warn('The files of an image could not be deleted', error)
      })
      stopKeepalives()
    }
  }

  /** Downloads the tables, writing each chunk while the next is in flight. */
  async #download (source: MemberId, image: number, { tables }: ImageLayout, staged: StagedImage): Promise<void> {
    const { host } = this.#context
    const total = bytesOf(tables)
    let done = 0
    let writing: Promise<void> = Promise.resolve()
    host.input({ type: 'imaging', done, total })
    for (const [table, { size }] of tables.entries()) {
      for (let offset = 0; offset < size;) {
        const results =
          await Promise.allSettled([this.#request(source, { type: 'read', image, table, offset }), writing])
        for (const result of results) if (result.status === 'rejected') throw result.reason
        const answer = (results[0] as PromiseFulfilledResult<Answer | null>).value
        if (answer?.type !== 'bytes') throw new Error('its source has stopped sending it')
        const { length } = answer.bytes
        if (length === 0 || offset + length > size) throw new Error('its source has sent a piece of the wrong size')
        offset += length
        host.input({ type: 'imaging', done: done += length, total })
        writing = staged.append(table, answer.bytes, offset === size)
      }
    }
    await writing
  }

  /**
   * Makes the source keep its log until the returned function is called. Checking and installing a large image can
   * outlast the source's idle timeout.
   */
  #keepAlive (source: MemberId, applied: number): () => void {
    const { host: { env }, send, signal } = this.#context
    let timer: Timer | undefined
    const keep = (): void => {
      if (signal.aborted) return
      send(source, { type: 'keep', applied })
      timer = env.setTimer(keep, KEEPALIVE_MS, false)
    }
    keep()
    return () => { timer?.cancel() }
  }

  async #check (staged: StagedImage): Promise<void> {
    const disk = this.#context.host.info.disk as Disk
    let checked = 0
    await staged.writeManifest(bytes => {
      this.#context.signal.throwIfAborted()
      disk.scanned = `${Math.round((checked += bytes) / 1e6)} MB checked`
    }).finally(() => { disk.scanned = '' })
  }

  async #install (staged: StagedImage, high: number): Promise<void> {
    const { host, database, signal } = this.#context
    let release = (): void => {}
    const released = new Promise<void>(resolve => { release = resolve })
    for (const end = host.env.now() + HOLD_MS; !database.hold(released);) {
      if (host.env.now() > end) throw new Error('the store stays in use')
      await sleep(host.env, HOLD_POLL_MS, signal)
    }
    try {
      await staged.adopt(range => database.read(range), high)
      signal.throwIfAborted()
      await database.reopen(() => staged.install())
    } catch (error) {
      // The store holds either the old or the new data; only a restart can determine which.
      if (staged.isInstalled || !database.isOpen) host.fail(storeError('An image could not be installed', error))
      throw error
    } finally {
      release()
    }
  }

  /** Sends a request, and resends it after each reconnect. Returns null if no answer arrives. */
  async #request (peer: MemberId, request: Call): Promise<Answer | null> {
    const { host: { links }, changed, settings, send, signal } = this.#context
    const core = this.#context.core()
    const call = this.#call = { peer, id: ++this.#lastId, answer: null as Answer | null }
    const reconnect = { timeoutMs: RECONNECT_TIMEOUTS * settings.failureTimeoutMs }
    try {
      while (call.answer === null && await changed.until(() => links.imageSession(peer) !== null, reconnect)) {
        signal.throwIfAborted()
        const session = links.imageSession(peer)
        const isLost = (): boolean => links.imageSession(peer) !== session
        const isOver = (): boolean => call.answer !== null || isLost() || core.agreement.statusOf(peer)?.fit === false
        send(peer, { ...request, id: call.id })
        await changed.until(isOver, { timeoutMs: ANSWER_TIMEOUT_MS })
        if (!isLost()) break
      }
      return call.answer
    } finally {
      this.#call = null
    }
  }
}
