import { successorOf } from '../../base/bytes.ts'
import { assert, closedError, codes } from '../../base/errors.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import type { Environment } from '../../base/env.ts'
import { abortable, backgroundTimers, Conditions, sleep, withSignal } from '../../base/wait.ts'
import type { ErrorReporter } from '../../base/error-reporter.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { ConfirmedVersions } from './confirmed.ts'
import type { DeltaTransport, TransportHost, FolderHost } from './delta-transport.ts'
import type { FolderOptions } from './folder/index.ts'
import type { Head } from './model/head.ts'
import type { Vector } from './model/vector.ts'
import { covers } from './model/vector.ts'
import type { ExchangeOptions } from './options.ts'
import { streamOptions } from './options.ts'
import type { OtherSites } from './other-sites.ts'
import { hasOwnWritesBeyond } from './own-writes.ts'
import type { Scope } from './scope.ts'
import { Site } from './site.ts'
import { spoolRecordsOf } from './spool-records.ts'
import type { StreamEvents } from './stream/index.ts'
import { StreamTransport } from './stream/index.ts'

/** The pause between background steps, which version local writes and retry after failures. */
const PAUSE_MS = 1000
/** The timeout of the final flush on closing. */
const LAST_FLUSH_MS = 2000

export interface RunHost extends Omit<TransportHost, 'replica'> {
  readonly kernel: Kernel
  readonly scope: Scope
  readonly options: ExchangeOptions
  readonly events: StreamEvents
  readonly others: OtherSites
  /** Reports the errors of background steps. Each transport has its own reporter. */
  readonly errors: ErrorReporter
  /** Creates the folder transport. Injected, so that the main entry point does not load folders and S3. */
  readonly folderTransport?: ((host: FolderHost, options: FolderOptions) => DeltaTransport) | undefined
  /** Injected, so that the main entry point does not load the merge warnings, which eventual nodes never need. */
  readonly onCommit?: Site['steps']['onCommit']
  onHead (head: Head): void
}

/** An exchange during one opening of the database: the site, its transports, and the background loop. */
export class ExchangeRun {
  readonly site: Site
  readonly transports: DeltaTransport[] = []
  /** The current failure of the background loop. */
  error: Error | null = null
  readonly #host: RunHost
  readonly #ended = new AbortController()
  readonly #timers: Pick<Environment, 'setTimer'>
  readonly #pauses: Conditions
  readonly #sessions: Conditions
  readonly #transportHost: TransportHost
  readonly #isEventual: boolean
  /** Null if `flush()` needs no earlier confirmations, because it can always ask a folder or a peer. */
  readonly #confirmed: ConfirmedVersions | null
  #stream: StreamTransport | null = null

  /** Throws on an invalid transport option. */
  constructor (host: RunHost) {
    const { kernel, scope, options, direction, onError, folderTransport } = host
    this.#host = host
    this.#timers = backgroundTimers(scope.env)
    this.#pauses = new Conditions(this.#timers)
    this.#sessions = new Conditions(this.#timers)
    this.site = new Site(kernel, scope, this.#ended.signal, {
      onHead: host.onHead,
      onRollback: error => { host.errors.report(error) }
    })
    this.site.steps.onCommit = host.onCommit
    const { name, env } = scope
    this.site.steps.handover = kernel.internals.handover?.(kernel.db, { name, env, couriers: this.transports }) ?? null
    const { folder, peers, key, intervalMs } = options
    const onlyListens = folder === undefined && !peers?.length && direction !== 'pull'
    this.#isEventual = kernel.settings.consistency === 'eventual'
    this.#confirmed = this.#isEventual || onlyListens ? new ConfirmedVersions(this.site, scope) : null
    this.#transportHost = { replica: this.site, direction, onError }
    try {
      if (streamOptions.some(option => options[option] !== undefined)) this.stream()
      if (folder === undefined) return
      assert(folderTransport !== undefined, 'an exchange with a folder has its transport')
      const records = spoolRecordsOf(this.site, scope)
      this.transports.push(folderTransport({ ...this.#transportHost, records }, { folder, key, intervalMs }))
    } catch (error) {
      void this.end()
      throw error
    }
  }

  /** Returns the stream transport, creating it on first use. */
  stream (): StreamTransport {
    if (this.#stream !== null) return this.#stream
    const { options, kernel, others } = this.#host
    const events: StreamEvents = {
      ...this.#host.events,
      onSession: () => { this.#sessions.check() },
      onSessionEnd: link => { others.onDeparted(link) }
    }
    this.transports.push(this.#stream = new StreamTransport(this.#transportHost, options, kernel.internals, events))
    if (this.signal.aborted) void this.#stream.close()
    return this.#stream
  }

  get signal (): AbortSignal { return this.#ended.signal }

  /** Runs until `signal` aborts, then attempts a final flush. Rejects if the node fails first. */
  async run (signal: AbortSignal): Promise<void> {
    const { range, keys: { head } } = this.#host.scope
    const watching = [this.#watch(range), this.#watch([head, successorOf(head)])]
    try {
      await withSignal([signal], working => Promise.race([...watching, this.#work(working)]))
      await this.#sendLastWrites()
    } finally {
      await this.end()
      await Promise.allSettled(watching)
    }
  }

  /** With `needsCopy`, local writes that no other node is known to have make it wait for a link. */
  async flush (signal: AbortSignal, needsCopy: boolean, transports = this.transports): Promise<void> {
    for (;;) {
      const { rollback } = this.site
      try {
        return await withSignal([signal, rollback], either => this.#flush(either, needsCopy, transports))
      } catch (error) {
        if (signal.aborted || !rollback.aborted) throw error
      }
    }
  }

  async #flush (signal: AbortSignal, needsCopy: boolean, transports: DeltaTransport[]): Promise<void> {
    const isEventual = this.#isEventual
    const { vector } = await abortable(this.site.settle(), signal)
    for (;;) {
      const areLinked = await Promise.all(transports.map(transport => transport.flush(vector, signal)))
      // A site's link may have a direction that excludes these writes. An eventual node must get them to another node.
      const isDone = !isEventual && areLinked.includes(true)
      if (!needsCopy || isDone || await abortable(this.#isCopied(vector), signal)) break
      await this.#sessions.until(() => transports.some(isEventual ? isReached : isConnected), { signal })
    }
    // Refresh the head, so that stats() and conflicts() include imports by this site's other nodes.
    await abortable(this.site.settle(), signal)
  }

  /** Stops the run, and waits for its work to end. Idempotent. */
  async end (): Promise<void> {
    const closing = this.transports.map(transport => transport.close())
    this.#ended.abort(closedError('replicator'))
    await Promise.all(closing)
    await this.site.steps.exclusive(() => this.site.steps.handOverWriter())
  }

  /** Whether other nodes have all local writes in `vector`. Imported versions need no confirmation. */
  async #isCopied (vector: Vector): Promise<boolean> {
    const { others, scope } = this.#host
    await this.#loadConfirmed()
    const copied = others.copied(this.transports)
    return covers(copied, vector) || !await hasOwnWritesBeyond(this.site, scope, copied)
  }

  async #loadConfirmed (): Promise<void> {
    if (this.#confirmed !== null) this.#host.others.onConfirmed(await this.#confirmed.load())
  }

  async #saveConfirmed (): Promise<void> {
    if (this.#confirmed?.isBehind === true) await this.#confirmed.save(this.#host.others.vectors(this.transports))
  }

  async #watch (range: KeyRange): Promise<void> {
    const watch = this.#host.kernel.watch(range, this.signal)
    for (;;) {
      if ((await watch.next()).isLate) this.site.isLate = true
      this.site.onChange()
      this.#pauses.check()
    }
  }

  async #work (signal: AbortSignal): Promise<void> {
    const { site } = this
    const pauseMs = Math.min(PAUSE_MS, this.#host.scope.leaseMs / 6)
    /** The schema under which conflicts were last merged. Starts at 0, because `merge` may change across restarts. */
    let mergedSchema = 0
    while (!signal.aborted) {
      const { revision } = site
      let waitMs = 0
      const turn = async (): Promise<void> => {
        const dueMs = await site.upkeep()
        if (mergedSchema === 0) await this.#loadConfirmed()
        await this.#saveConfirmed()
        const schema = this.#host.scope.schema.current
        if (mergedSchema !== schema && site.head?.lists.conflicts.count !== 0) await site.showAll('conflicts')
        mergedSchema = schema
        if (site.head?.lists.pending.count === 0) waitMs = dueMs
        else await site.showAll('pending')
      }
      try {
        await abortable(turn(), signal)
        this.#host.errors.clear(this.error)
        this.error = null
      } catch (error) {
        if (!signal.aborted) this.#fail(error as ReplicatorError)
      }
      // These waits reject only when aborted.
      await Promise.allSettled([
        withSignal([signal], signal => Promise.race([
          sleep(this.#timers, Math.min(waitMs, Number.MAX_SAFE_INTEGER), signal),
          site.changed(revision, { signal }),
          // Keep polling while a connected node is about to confirm writes.
          this.#sessions.until(() => this.#confirmed?.isBehind === true && this.transports.some(isReached), { signal })
        ])),
        this.#pauses.until(() => site.isLate && this.error === null, { timeoutMs: pauseMs, signal })
      ])
    }
  }

  #fail (error: ReplicatorError): void {
    this.error = error
    // An eventual node's exchange always starts before a restore, so waiting for the restore is no error.
    const isRestoring = error.code === codes.incomplete && this.#isEventual
    if (!isRestoring) this.#host.errors.report(error)
  }

  /** Attempts a final flush. A timeout is no error: the next run sends what is left. */
  async #sendLastWrites (): Promise<void> {
    const { kernel, errors } = this.#host
    if (this.error !== null || kernel.status !== 'ready') return
    const isReachable = ({ links }: DeltaTransport): boolean =>
      links.every(({ kind, connected, error }) => error === null && (connected || kind === 'folder'))
    const flush = async (late: AbortSignal): Promise<void> => {
      await abortable(this.site.edits.drained, late)
      await this.flush(late, false, this.transports.filter(isReachable))
    }
    const attempt = (work: typeof flush): Promise<void> =>
      withSignal([], late => work(late).catch((error: ReplicatorError) => {
        if (!late.aborted && error.code !== codes.closed) errors.report(error)
      }), { env: kernel.env, ms: LAST_FLUSH_MS })
    await attempt(flush)
    if (this.#confirmed !== null) await attempt(late => abortable(this.#saveConfirmed(), late))
  }
}

function isReached ({ links }: DeltaTransport): boolean {
  return links.some(({ connected, sends }) => connected && sends)
}

function isConnected ({ links }: DeltaTransport): boolean {
  return links.some(({ connected }) => connected)
}
