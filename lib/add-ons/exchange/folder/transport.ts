/** Schedules sync rounds with a folder: periodically, and immediately for `flush()`. */
import type { Folder } from '../../folders/folder.ts'
import { ErrorReporter } from '../../../base/error-reporter.ts'
import { closedError } from '../../../base/errors.ts'
import { Conditions } from '../../../base/wait.ts'
import type { DeltaTransport, FolderHost, Link } from '../delta-transport.ts'
import type { Vector } from '../model/vector.ts'
import { covers, EMPTY, union } from '../model/vector.ts'
import { EncryptedFolder } from './encrypted-folder.ts'
import { topicOf } from './entry.ts'
import type { RoundOutcome } from './rounds.ts'
import { FolderRounds } from './rounds.ts'
import { highestCounterIn } from './highest-counter.ts'

/** After rounds that fail, the pause doubles up to this many intervals. */
const PAUSE_INTERVALS_MAX = 8
/** Pauses grow randomly by up to this fraction, so that a site's nodes do not write the same delta concurrently. */
const JITTER = 0.25
/** A site is idle when it has not changed for this many rounds. */
const IDLE_ROUNDS = 6
/** While `flush()` waits, a long interval is cut to this, and then doubles with each round. */
const FLUSH_INTERVAL_MS = 4000
/** `close()` waits this long for a call to a folder that hangs. */
const CLOSE_MS = 2000

export class FolderTransport implements DeltaTransport {
  readonly highestCounter: DeltaTransport['highestCounter']
  readonly #host: FolderHost
  readonly #intervalMs: number
  readonly #folder: EncryptedFolder
  readonly #rounds: FolderRounds
  readonly #errors: ErrorReporter
  readonly #stop = new AbortController()
  readonly #abandon = new AbortController()
  readonly #pauses: Conditions
  readonly #flushes: Conditions
  readonly #running: Promise<void>
  #link: Link
  #roundsStarted = 0
  /** The number of the first round that can satisfy the latest `flush()`. */
  #flushRound = 0
  #last: { readonly number: number, readonly outcome: RoundOutcome } | null = null

  constructor (host: FolderHost, folder: Folder, key: Uint8Array | null, intervalMs: number) {
    const [{ env }, stop, abandon] = [host.replica, this.#stop.signal, this.#abandon.signal]
    const onHang = (error: Error): void => { if (!stop.aborted) this.#errors.report(error, topicOf(error)) }
    const [to, sends] = [String(folder), host.direction !== 'pull']
    this.#host = host
    this.#intervalMs = intervalMs
    this.highestCounter = (writer, signal) => highestCounterIn(folder, key, writer, signal)
    this.#folder = new EncryptedFolder(folder, { key, env, intervalMs, stop, abandon, onHang })
    this.#rounds = new FolderRounds(host, this.#folder, intervalMs, stop)
    this.#errors = new ErrorReporter(env, host.onError, Infinity)
    this.#pauses = new Conditions(env)
    this.#flushes = new Conditions(env)
    this.#link = {
      kind: 'folder', to, sends, site: null, connected: false, lastContact: null, vector: null, error: null
    }
    this.#running = this.#run()
  }

  get links (): readonly Link[] {
    const { hang } = this.#folder
    return [hang === null ? this.#link : { ...this.#link, connected: false, error: hang }]
  }

  get heard (): ReadonlyMap<string, number | null> { return this.#rounds.heard }

  get waitingFor (): string | null {
    const { size = 0 } = this.#last?.outcome.lacking ?? {}
    if (size === 0) return null
    return `${size} ${size === 1 ? 'delta' : 'deltas'} in ${this.#link.to} cannot be imported yet: files are missing ` +
      'or incomplete'
  }

  async flush (vector: Vector, signal: AbortSignal): Promise<boolean> {
    const first = this.#flushRound = this.#roundsStarted + 1
    // The versions to import are fixed by the first round after the call, or a busy folder would never flush.
    let offered = EMPTY
    let unread: string[] | null = null
    this.#pauses.check()
    return await this.#flushes.until(() => {
      if (this.#last === null || this.#last.number < first) return false
      const { reach, vector: imported, isDone, hasVanished, lacking, faults } = this.#last.outcome
      const refusal = faults.find(({ kind }) => kind === 'refused')
      if (refusal !== undefined) throw refusal.error
      if (!isDone || reach === null || (hasVanished && this.#host.direction !== 'push')) return false
      if (unread?.length !== 0) {
        // An unread file may be deleted meanwhile. Then its data are in one of the others.
        for (const other of lacking.values()) offered = union(offered, other ?? EMPTY)
        unread = (unread ?? [...lacking.keys()]).filter(id => lacking.get(id) === null)
      }
      return unread.length === 0 && covers(imported, offered) && (!this.#link.sends || covers(reach, vector))
    }, { signal })
  }

  async close (): Promise<void> {
    const error = closedError('replicator')
    this.#stop.abort(error)
    this.#flushes.end(error)
    this.#pauses.check()
    const timer = this.#host.replica.env.setTimer(() => { this.#abandon.abort(error) }, CLOSE_MS)
    await this.#running.finally(() => { timer.cancel() })
    this.#link = { ...this.#link, connected: false }
  }

  async #run (): Promise<void> {
    const { replica } = this.#host
    const isStopped = (): boolean => this.#stop.signal.aborted
    for (let [failures, idleRounds, { revision }] = [0, 0, replica]; !isStopped();) {
      const number = ++this.#roundsStarted
      idleRounds = replica.revision === revision ? idleRounds + 1 : 0
      ;({ revision } = replica)
      const outcome = await this.#rounds.run(this.#flushRound === number || this.#flushes.size > 0)
      if (isStopped()) return
      this.#last = { number, outcome }
      this.#report(outcome)
      this.#flushes.check()
      failures = outcome.isDone ? 0 : failures + 1

      const isAwaited = this.#flushes.size > 0
      const flushMs = isAwaited ? FLUSH_INTERVAL_MS * 2 ** (number - this.#flushRound) : Infinity
      const intervalMs = Math.min(flushMs, this.#intervalMs)
      const jitter = 1 + JITTER * (replica.env.randomBytes(1)[0] as number) / 256
      const timeoutMs = intervalMs * Math.min(PAUSE_INTERVALS_MAX, 2 ** Math.max(0, failures - 1)) * jitter
      // One node's import serves its whole site, so idle nodes can poll less often.
      const isSharing = replica.members > 1 && idleRounds >= IDLE_ROUNDS && failures === 0 && !isAwaited
      for (let left = isSharing ? replica.members + 1 : 1; left > 0; left--) {
        const isWanted = await this.#pauses.until(() => isStopped() || this.#flushRound > number, { timeoutMs })
        if (isWanted || replica.revision !== revision) break
      }
    }
  }

  #report ({ reach, isDone, faults }: RoundOutcome): void {
    const lastContact = reach === null ? this.#link.lastContact : this.#host.replica.env.wall()
    const vector = reach ?? this.#link.vector
    this.#link = { ...this.#link, connected: isDone, lastContact, vector, error: faults[0]?.error ?? null }
    for (const { topic, error } of faults) this.#errors.report(error, topic)
    // Only a completed round shows that earlier faults have cleared.
    if (isDone) this.#errors.clearAll(faults.map(({ topic }) => topic))
  }
}
