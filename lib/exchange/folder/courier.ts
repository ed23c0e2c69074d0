/** Runs the rounds with a folder: in intervals, and at once for `flush()`. */
import type { Folder } from '../../archive/folder.ts'
import { closedError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import type { Courier, CourierHost, Link } from '../courier.ts'
import type { Vector } from '../model/vector.ts'
import { covers } from '../model/vector.ts'
import type { Outcome } from './rounds.ts'
import { Rounds } from './rounds.ts'
import { Shelf } from './shelf.ts'

/** After rounds that fail, the pause doubles up to this many intervals. */
const PAUSE_INTERVALS_MAX = 8
/** A pause is longer by up to this part, so that the nodes of a site do not write the same delta at once. */
const JITTER = 0.25
/** `close()` waits this long for a call to a folder that hangs. */
const CLOSE_MS = 2000

export class FolderCourier implements Courier {
  readonly #host: CourierHost
  readonly #intervalMs: number
  readonly #rounds: Rounds
  readonly #stop = new AbortController()
  readonly #abandon = new AbortController()
  readonly #pauses: Conditions
  readonly #flushes: Conditions
  readonly #running: Promise<void>
  #link: Link
  #begun = 0
  /** The round that the latest `flush()` needs. */
  #wanted = 0
  #last: { readonly number: number, readonly outcome: Outcome } | null = null
  /** The faults that the program knows of. */
  #told = new Set<string>()

  constructor (host: CourierHost, folder: Folder, key: Uint8Array | null, intervalMs: number) {
    const shelf = new Shelf(folder, key, { stop: this.#stop.signal, abandon: this.#abandon.signal })
    const [to, sends] = [String(folder), host.direction !== 'pull']
    this.#host = host
    this.#intervalMs = intervalMs
    this.#rounds = new Rounds(host, shelf, intervalMs, this.#stop.signal)
    this.#pauses = new Conditions(host.replica.env)
    this.#flushes = new Conditions(host.replica.env)
    this.#link = {
      kind: 'folder', to, sends, site: null, connected: false, lastContact: null, vector: null, error: null
    }
    this.#running = this.#run()
  }

  get links (): readonly Link[] { return [this.#link] }

  async flush (vector: Vector, signal: AbortSignal): Promise<void> {
    const first = this.#wanted = this.#begun + 1
    this.#pauses.check()
    await this.#flushes.until(() => {
      if (this.#last === null || this.#last.number < first) return false
      const { reach, isDone, hasAll, faults } = this.#last.outcome
      const refusal = faults.find(({ kind }) => kind === 'refused')
      if (refusal !== undefined) throw refusal.error
      return isDone && hasAll && reach !== null && (!this.#link.sends || covers(reach, vector))
    }, { signal })
  }

  async close (): Promise<void> {
    const error = closedError('replicator')
    this.#stop.abort(error)
    this.#flushes.end(error)
    this.#pauses.check()
    const timer = this.#host.replica.env.setTimer(() => { this.#abandon.abort() }, CLOSE_MS)
    await this.#running.finally(() => { timer.cancel() })
    this.#link = { ...this.#link, connected: false }
  }

  async #run (): Promise<void> {
    const { env } = this.#host.replica
    const isStopped = (): boolean => this.#stop.signal.aborted
    for (let failures = 0; !isStopped();) {
      const number = ++this.#begun
      const outcome = await this.#rounds.run(this.#wanted === number || this.#flushes.size > 0)
      if (isStopped()) return
      this.#last = { number, outcome }
      this.#report(outcome)
      this.#flushes.check()
      failures = outcome.isDone ? 0 : failures + 1
      const intervals = Math.min(PAUSE_INTERVALS_MAX, 2 ** Math.max(0, failures - 1))
      const timeoutMs = this.#intervalMs * intervals * (1 + JITTER * (env.randomBytes(1)[0] as number) / 256)
      await this.#pauses.until(() => isStopped() || this.#wanted > number, { timeoutMs })
    }
  }

  #report ({ reach, isDone, faults }: Outcome): void {
    const lastContact = reach === null ? this.#link.lastContact : this.#host.replica.env.wall()
    const vector = reach ?? this.#link.vector
    this.#link = { ...this.#link, connected: isDone, lastContact, vector, error: faults[0]?.error ?? null }
    // A round that has failed has not seen whether the older faults are over.
    const told = new Set(isDone ? [] : this.#told)
    for (const { topic, error } of faults) {
      if (!this.#told.has(topic) && !told.has(topic)) this.#host.onError(error)
      told.add(topic)
    }
    this.#told = told
  }
}
