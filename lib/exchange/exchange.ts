import type { EventEmitter } from 'events'
import type { Duplex } from 'node:stream'
import { abortError, assertSignal } from '../base/abort-error.ts'
import { asyncDispose } from '../base/async-dispose.ts'
import { closedError as replicatorClosed, codes, ReplicatorError, secondsOf } from '../base/errors.ts'
import { assertOptions } from '../base/read-flags.ts'
import { Conditions, onAbort } from '../base/wait.ts'
import type { Decoder } from '../database/decoder.ts'
import type { ExchangeStats, LinkStats } from '../exchange-stats.ts'
import type { Kernel } from '../kernel.ts'
import { kernelOf } from '../kernel.ts'
import { Ports } from '../life/ports.ts'
import type { Address } from '../net/network.ts'
import type { Listener } from '../net/stream-network.ts'
import type { ListenTarget, PeerAddress } from '../options/options.ts'
import { readListenOptions } from '../options/read-peers.ts'
import { sameAddress } from '../wire/identity.ts'
import type { Conflict } from './conflicts.ts'
import { conflictsOf } from './conflicts.ts'
import { Lag } from './lag.ts'
import { countBeyond, EMPTY } from './model/vector.ts'
import type { ExchangeOptions } from './options.ts'
import { assertDuration, readScope } from './options.ts'
import type { ShiftHost } from './shift.ts'
import { Shift } from './shift.ts'
import { Site } from './site.ts'
import type { StreamEvents } from './stream/index.ts'

export interface FlushOptions {
  /** Default: 60,000. */
  timeoutMs?: number | undefined
  signal?: AbortSignal | undefined
}

/** The same error is reported again after this long. */
const REPEAT_MS = 60_000
const REPORTED_MAX = 100

/** Keeps a range of a database converging with other sites. This is its life cycle and API; a `Shift` does the work. */
export class Exchange<K = any, V = any> {
  readonly #replicator: EventEmitter
  readonly #host: ShiftHost
  readonly #decoder: Decoder<K, V>
  readonly #ports = new Ports()
  readonly #addedPeers: Address[] = []
  readonly #lag = new Lag()
  readonly #closing = new AbortController()
  /** When each message was last reported. */
  readonly #reported = new Map<string, number>()
  readonly #done: Promise<void>
  #shift: Shift
  #errors = 0

  constructor (
    replicator: object,
    options: ExchangeOptions<K, V> = {},
    events: StreamEvents = {},
    folderCourier?: ShiftHost['folderCourier']
  ) {
    const kernel = kernelOf(replicator)
    if (kernel === null || kernel.db === replicator) {
      throw new TypeError("The first argument 'replicator' must be what Replicator(db) returns")
    }
    const onError = (error: Error): void => { this.#report(error, kernel, options.onError) }
    const { scope, decoder, direction } = readScope(kernel, options, onError)
    if (kernel.runner.closed) throw replicatorClosed('replicator')
    if (kernel.exchanges.has(scope.name)) {
      const message = `An exchange ${JSON.stringify(scope.name)} runs on this replicator: close it, or use another name`
      throw new ReplicatorError(codes.exchangeMismatch, message)
    }
    this.#replicator = replicator as EventEmitter
    this.#decoder = decoder
    this.#host = {
      kernel,
      scope,
      options: { ...options } as ExchangeOptions,
      direction,
      folderCourier,
      events: { onWarning: warning => { kernel.runner.notices.warn(warning) }, ...events },
      onError,
      onHead: ({ vector }) => { this.#lag.note(vector, scope.env.now()) }
    }
    this.#shift = new Shift(this.#host)
    kernel.exchanges.set(scope.name, this)
    this.#done = this.#run().finally(() => kernel.exchanges.delete(scope.name))
  }

  /** Accepts TCP connections of other sites, like `replicator.listen()`. */
  async listen (options: ListenTarget): Promise<Listener> {
    const where = readListenOptions(options)
    return await this.#ports.add(this.#running.stream(), where)
  }

  /** A duplex stream for one incoming connection, over any transport: `server.pipe(con).pipe(server)`. */
  createServer (): Duplex { return this.#shift.stream().createServer() }

  /** Connects to one more site. */
  addPeer (peer: PeerAddress): void {
    const address = this.#running.stream().addPeer(peer)
    if (!this.#addedPeers.some(other => sameAddress(other, address))) this.#addedPeers.push(address)
  }

  /**
   * Resolves when the folder and all peers have what was written here before the call, and this site has what they had.
   * Rejects with LEVEL_TIMEOUT if one stays out of reach, and at once with an error that no retry can fix.
   */
  async flush (options: FlushOptions = {}): Promise<void> {
    assertOptions(options, new Set(['timeoutMs', 'signal']))
    const { timeoutMs = 60_000, signal } = options
    if (timeoutMs !== Infinity) assertDuration(timeoutMs, 'timeoutMs', 1)
    assertSignal(signal)
    const shift = this.#running
    const over = new AbortController()
    const timer = this.#host.scope.env.setTimer(() => { over.abort(this.#lateError(timeoutMs)) }, timeoutMs)
    const unlisten = [
      onAbort(shift.signal, () => { over.abort(closedError()) }),
      signal && onAbort(signal, () => { over.abort(abortError('The flush was aborted by its signal', signal.reason)) })
    ]
    try {
      await shift.flush(over.signal)
    } catch (error) {
      throw over.signal.aborted ? over.signal.reason : error
    } finally {
      timer.cancel()
      for (const each of unlisten) each?.()
      over.abort()
    }
  }

  /** The keys that several sites wrote concurrently, with all their values. Any write to a key resolves it. */
  async * conflicts (): AsyncGenerator<Conflict<K, V>, void, void> {
    yield * conflictsOf(this.#running.site, this.#host.scope, this.#decoder)
  }

  /** After LEVEL_EXCHANGE_HELD: the deletions were meant, so all sites get them. */
  async accept (): Promise<void> {
    const shift = this.#running
    await shift.site.accept()
    shift.error = null
  }

  /** Deletes the data of this exchange at this site alone, unsent writes too. It then gets those of the other sites. */
  async reset (): Promise<void> {
    const shift = this.#running
    await shift.site.wipe('reset')
    shift.error = null
  }

  /** Closes the exchange, and deletes all that it has stored beside the data. Close it on the other nodes first. */
  async purge (): Promise<void> {
    const { kernel, scope } = this.#host
    await this.close()
    await kernel.runner.task(async shutdown => {
      const over = new AbortController()
      const unlisten = onAbort(shutdown, () => { over.abort(shutdown.reason) })
      await new Site(kernel, scope, over.signal, () => {}).wipe('purge').finally(() => {
        unlisten()
        over.abort()
      })
    }, false)
  }

  stats (): ExchangeStats {
    const { scope: { name, site, env }, direction } = this.#host
    const { site: { head }, couriers, error, signal } = this.#shift
    const links = couriers.flatMap(({ links }) => links).map(({ vector, sends, error, ...link }): LinkStats => ({
      ...link,
      unsent: !sends ? 0 : vector === null ? null : countBeyond(head?.vector ?? EMPTY, vector),
      // One that has just connected is about to say what it has.
      lagMs: sends && (vector !== null || !link.connected) ? this.#lag.of(vector ?? EMPTY, env.now()) : 0,
      error: plain(error)
    }))
    const isStarting = head === null || head.scan !== null || head.audit !== null
    return {
      name,
      site,
      direction,
      status: signal.aborted ? 'stopped' : head?.isHeld === true ? 'held' : isStarting ? 'starting' : 'running',
      keys: head?.keys ?? 0,
      conflicts: head?.lists.conflicts.count ?? 0,
      tombstones: head?.lists.ended.count ?? 0,
      pending: head?.lists.pending.count ?? 0,
      writers: head?.vector.size ?? 0,
      lagMs: links.reduce((highest, { lagMs }) => Math.max(highest, lagMs), 0),
      errors: this.#errors,
      error: plain(error ?? this.#outage()) ?? links.find(link => link.error !== null)?.error ?? null,
      links,
      secrets: couriers.flatMap(({ secrets = [] }) => secrets)
    }
  }

  /** Sends what it can within two seconds, and ends. The rest is sent by the next exchange of this name. Idempotent. */
  async close (): Promise<void> {
    this.#closing.abort()
    await this.#done
  }

  async [asyncDispose] (): Promise<void> { await this.close() }

  get #running (): Shift {
    if (this.#closing.signal.aborted || this.#shift.signal.aborted) throw closedError()
    return this.#shift
  }

  /** One shift for each time that the database is open. */
  async #run (): Promise<void> {
    const { kernel: { runner }, onError } = this.#host
    for (;;) {
      const { run } = runner
      await this.#serve(this.#shift)
      if (!await this.#reopened(run)) break
      this.#shift = new Shift(this.#host)
      for (const peer of this.#addedPeers) this.#shift.stream().addPeer(peer)
      this.#ports.bind({ listen: options => this.#shift.stream().listen(options) }, onError)
    }
    this.#closing.abort()
  }

  async #serve (shift: Shift): Promise<void> {
    try {
      await this.#host.kernel.runner.task(async shutdown => {
        const ending = new AbortController()
        const unlisten = [shutdown, this.#closing.signal].map(signal => onAbort(signal, () => { ending.abort() }))
        await shift.run(ending.signal).finally(() => { for (const each of unlisten) each() })
      }, false)
    } catch (error) {
      // The replicator reports its own failures.
      if ((error as ReplicatorError).code !== codes.closed) shift.error = error as Error
    }
    await shift.end()
    await this.#ports.unbind()
  }

  /** Resolves with true when a node runs again after this one, or this one after a refused shutdown; false: never. */
  async #reopened (last: Kernel['runner']['run']): Promise<boolean> {
    const { kernel: { runner }, scope: { env } } = this.#host
    const stirred = new Conditions(env)
    const stir = (): void => { stirred.check() }
    const isOver = (): boolean => this.#closing.signal.aborted || runner.closed
    // As early as that, so that the exchange can be called when `db.open()` resolves.
    const isBack = (): boolean =>
      runner.db.status === 'opening' || (runner.status === 'ready' && runner.run.life.is === 'running')
    const db = runner.db as unknown as EventEmitter
    db.on('opening', stir)
    const events = ['ready', 'closed']
    for (const event of events) this.#replicator.on(event, stir)
    const unlisten = onAbort(this.#closing.signal, stir)
    // A shutdown that is refused emits no event.
    last.changed.until(() => last.life.is === 'running' || last.life.is === 'stopped').then(stir, stir)
    await stirred.until(() => isOver() || isBack())
    unlisten()
    db.off('opening', stir)
    for (const event of events) this.#replicator.off(event, stir)
    return !isOver()
  }

  #report (error: Error, { runner, internals: { env } }: Kernel, onError: ExchangeOptions['onError']): void {
    const now = env.now()
    if (now - (this.#reported.get(error.message) ?? -Infinity) < REPEAT_MS) return
    if (this.#reported.size >= REPORTED_MAX) this.#reported.clear()
    this.#reported.set(error.message, now)
    this.#errors++
    if (onError === undefined) return runner.emitError(error)
    try {
      onError(error)
    } catch (thrown) {
      env.nextTurn(() => { throw thrown })
    }
  }

  /** A step notices only when it times out, and an idle site runs none. */
  #outage (): ReplicatorError | null {
    const { runner } = this.#host.kernel
    if (runner.status !== 'notready' || this.#shift.site.head === null || this.#shift.signal.aborted) return null
    return new ReplicatorError(codes.unreachable, `The exchange waits for this node: ${runner.node.waitingFor}`)
  }

  #lateError (timeoutMs: number): ReplicatorError {
    const { error, links } = this.stats()
    const away = links.filter(({ connected }) => !connected).map(({ to }) => to).join(', ')
    const why = error?.message ?? (away === '' ? 'it goes on' : `not connected: ${away}`)
    return new ReplicatorError(codes.timeout, `The exchange was not flushed within ${secondsOf(timeoutMs)} (${why})`)
  }
}

function plain (error: (Error & { code?: unknown }) | null): ExchangeStats['error'] {
  return error && { code: typeof error.code === 'string' ? error.code : '', message: error.message }
}

function closedError (): ReplicatorError {
  return new ReplicatorError(codes.closed, 'The exchange is closed, or its database')
}
