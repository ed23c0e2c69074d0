import { closedError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import type { Core } from '../../core/core.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { removeLeftoverImages } from '../../store/leveldb/image-files.ts'
import type { ImageHost, Images } from '../image-host.ts'
import type { ImageContext, ImageStore } from './context.ts'
import { decode, encode } from './messages.ts'
import { ImageReceiver } from './receiver.ts'
import { ImageSource } from './source.ts'

/**
 * Transfers snapshots as images of LevelDB's table files. `ImageSource` serves hard links to this node's tables, and
 * `ImageReceiver` downloads and installs a peer's. This class routes messages to both. See `spec/images.md`.
 */
export class ImageTransfers implements Images {
  readonly gives: boolean
  readonly takes: boolean
  readonly #context: ImageContext
  readonly #source: ImageSource
  readonly #receiver: ImageReceiver
  readonly #ended = new AbortController()
  #cleanedUp: Promise<void> = Promise.resolve()
  readonly #work = new Set<Promise<void>>()

  constructor (host: ImageHost, database: ImageStore, settings: Settings, log: (message: string) => void) {
    const isOn = settings.snapshotTransfer === 'auto' && database.isPlain && settings.role !== 'witness'
    this.gives = isOn && settings.role !== 'observer'
    this.takes = isOn && settings.part === null
    const { signal } = this.#ended
    const warn: ImageContext['warn'] = (what, cause) => {
      if (!signal.aborted) log(`${what}: ${cause instanceof Error ? cause.message : String(cause)}`)
    }
    this.#context = {
      host,
      database,
      settings,
      signal,
      warn,
      core: () => host.info.core as Core,
      cleanedUp: () => this.#cleanedUp,
      changed: new Conditions(host.env),
      send: (to, message) => { host.links.sendImage(to, encode(message)) },
      track: work => {
        const tracked = work
          .catch((error: unknown) => { warn('The transfer of an image has failed', error) })
          .finally(() => { this.#work.delete(tracked) })
        this.#work.add(tracked)
      }
    }
    this.#source = new ImageSource(this.#context)
    this.#receiver = new ImageReceiver(this.#context)
  }

  start (): void {
    if (!this.#context.core().complete) this.#receiver.onInterrupted()
    this.#cleanedUp = removeLeftoverImages(this.#context.database.location).catch((error: unknown) => {
      this.#context.warn('The files of an earlier image could not be deleted', error)
    })
    this.#context.track(this.#cleanedUp)
  }

  take (from: MemberId, applied: number): void { this.#receiver.take(from, applied) }

  onMessage (from: MemberId, start: number, body: Uint8Array): void {
    const message = decode(body)
    if (this.#ended.signal.aborted) return
    if (message.type === 'offer' || message.type === 'bytes' || message.type === 'refused') {
      this.#receiver.onAnswer(from, message)
    } else if (this.gives) this.#source.onRequest(from, start, message)
    this.#context.changed.check()
  }

  observe (): void {
    if (this.#context.core().ready) this.#receiver.onReady()
    this.#context.changed.check()
  }

  async end (): Promise<void> {
    const error = closedError('replicator')
    this.#ended.abort(error)
    this.#context.changed.end(error)
    await Promise.all(this.#work)
  }
}
