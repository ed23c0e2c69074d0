import { onAbort } from '../../../base/wait.ts'
import type { Answer, LiveEvent } from '../format.ts'
import type { Settings } from './connection.ts'
import { connect, isRefused } from './connection.ts'
import type { CopyError } from '../../../base/page/error.ts'
import type { Outbox, OutgoingRequest, Update } from './outbox.ts'
import type { Received } from './received.ts'
import { isRestart, nothingAfter, receive, updateOf } from './received.ts'
import type { State, Store } from './store.ts'
import { PushPolicy } from './push-policy.ts'

/** The status that the leader sends to every mirror of its database, including its own. */
export interface Report {
  /** Whether this is the leader's first report. */
  readonly isFirst: boolean
  readonly isLive: boolean
  readonly complete: boolean
  /** Whether the data have changed since the last report. */
  readonly changed: boolean
  /** The ids of completed `sync()` calls. */
  readonly synced: readonly string[]
  /** While the copy is live, the next report arrives within this time. */
  readonly withinMs: number
  /** Why the last attempt failed, until one succeeds; or why mutations wait. */
  readonly error: CopyError | null
}

/**
 * Each request begins `syncing`, and is `live` from its `ready` event until it ends or the server resets it. A
 * failed request may be followed by `paused`. A request that is syncing is never interrupted, or it might never finish.
 */
type Phase = 'syncing' | 'live' | 'paused'

/**
 * The one push in progress. It is `sent` by the present request, until its answer is stored or its failure handled.
 * Without a response within `SLOW_MS` it becomes `slow`, and waits in the background while other requests read. It is
 * then `answered` or `failed`, `ended` resolves, and the next request takes that result over.
 */
type PushState =
  | { readonly is: 'sent', readonly sending: OutgoingRequest, readonly ended?: undefined }
  | SlowPush & { readonly is: 'slow' }
  | SlowPush & { readonly is: 'answered', readonly answer: Answer }
  | SlowPush & { readonly is: 'failed', readonly error: CopyError }

interface SlowPush {
  readonly sending: OutgoingRequest
  readonly ended: Promise<void>
}

/** A push that is answered within this time is not slow: its response becomes the next stream. */
const SLOW_MS = 500
const PAUSE_FIRST_MS = 500
const PAUSE_MAX_MS = 15_000
/**
 * After this many failed pushes, the copy follows even a server that cannot report which mutations its data include.
 */
const BLIND_AFTER = 3
/** The request of a copy without mutators. */
const READING: OutgoingRequest = { sentBefore: 0, watched: null }
/** The reason of an abort that only makes way for the next request. */
const INTERRUPTED = {}
/** The codes of errors that end one attempt. Any other is a failure of the store. */
const ATTEMPT_ERRORS = /^LEVEL_(UNAUTHORIZED|PROTOCOL_ERROR|CONNECTION_LOST|TIMEOUT)$/

/** Adds jitter, so a dead node's clients do not all reconnect together. */
function pauseOf (failures: number): number {
  return Math.random() * Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** failures)
}

/** Resolves with true after `ms`, or with false once the promise settles. */
function isSlow (promise: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise(resolve => {
    const timer = setTimeout(resolve, ms, true)
    const onEnd = (): void => {
      clearTimeout(timer)
      resolve(false)
    }
    promise.then(onEnd, onEnd)
  })
}

/**
 * Runs in the one mirror of a database that holds the connection, and stores the server's stream. The copy is live from
 * a request's `ready` event until a read fails or the server resets it, even while the next request is syncing.
 */
export class Leader {
  readonly #store: Store
  readonly #outbox: Outbox | null
  readonly #settings: Settings
  readonly #onReport: (report: Report) => void
  /** Aborts when the mirror ends, or has lost its lock. */
  readonly #term: AbortSignal
  readonly #pendingSyncs = new Set<string>()
  readonly #policy = new PushPolicy()
  /** No other push starts while this is set. */
  #push: PushState | undefined
  /** Ends the wait after a failed push. */
  #pushTimer: ReturnType<typeof setTimeout> | undefined
  #state: State
  /** Whether the store is free of other owners' data. */
  #isClaimed = false
  #reports = 0
  #isLive = false
  #hasPending = false
  #error: Error | null = null
  #heartbeatMs = 0
  #failures = 0
  /** Whether a server has ever streamed to this copy, even in an earlier page, which shows that the URL is right. */
  #hasWorked = false
  /** The URLs that are not gone. */
  #urls: readonly string[] = []
  #phase: Phase = 'syncing'
  /** Ends the current request or pause. */
  #current: AbortController | undefined

  constructor (
    store: Store, outbox: Outbox | null, owner: string, settings: Settings, term: AbortSignal,
    onReport: (report: Report) => void
  ) {
    this.#term = term
    this.#store = store
    this.#outbox = outbox
    this.#settings = settings
    this.#onReport = onReport
    this.#state = { owner, position: '', complete: false }
  }

  /**
   * Registers `sync()` calls. Only a request that starts afterwards covers all writes acknowledged before them, in any
   * range.
   */
  requestSync (ids: readonly string[]): void {
    for (const id of ids) this.#pendingSyncs.add(id)
    if (ids.length > 0) this.#startNextRequest()
    else this.#report()
  }

  /** Sends a new mutation once the copy is live, without shortening any backoff. */
  onMutation (): void {
    this.#hasPending = true
    this.#continue()
  }

  /**
   * Runs until `#term` aborts. Rejects after a logout, if the store fails, or if all URLs are gone or none has worked.
   */
  async run (urls: readonly string[]): Promise<void> {
    const stop = this.#term
    onAbort(stop, () => {
      clearTimeout(this.#pushTimer)
      this.#current?.abort()
    })
    const stored = await this.#store.read()
    if (stored?.owner === this.#state.owner) this.#state = stored
    else await this.#reset()
    this.#isClaimed = true
    this.#hasWorked = this.#state.position !== ''
    const plausible = new Set(this.#urls = urls)
    this.#report()
    for (let turn = Math.floor(Math.random() * urls.length); !stop.aborted;) {
      const attempt = this.#begin('syncing')
      const url = this.#urls[turn % this.#urls.length] as string
      const isBesidePush = this.#push?.is === 'slow'
      try {
        // After a slow push, switch URLs: its server may be down.
        if (await this.#follow(url, attempt) === 'slow') turn++
        else attempt.abort()
      } catch (error) {
        attempt.abort()
        if (stop.aborted || !ATTEMPT_ERRORS.test((error as CopyError).code as string)) throw error
        if (attempt.signal.reason === INTERRUPTED) continue
        turn++
        await this.#afterFailure(error as CopyError, url, plausible, isBesidePush)
      }
    }
  }

  #begin (phase: Phase): AbortController {
    this.#phase = phase
    return (this.#current = new AbortController())
  }

  #startNextRequest (): void {
    if (this.#phase !== 'syncing') this.#current?.abort(INTERRUPTED)
  }

  /** Resolves when the next request is due, after a pause if one is needed. Rejects to give up. */
  async #afterFailure (failure: CopyError, url: string, plausible: Set<string>, isBesidePush: boolean): Promise<void> {
    const { code, status } = failure
    const push = this.#push
    if (push?.is === 'sent') {
      // Reads may work although a push failed. The next request, a GET, will show.
      await this.#onPushFailure(push.sending, failure)
      if (isRefused(failure) && status !== 429) return
    } else if (isBesidePush && code === 'LEVEL_CONNECTION_LOST') {
      // The server ends this stream whenever the push advances. If the server is down, the push will fail.
      if (push?.is === 'slow') await this.#pause()
      return
    } else if (code === 'LEVEL_UNAUTHORIZED') {
      await this.#reset()
      throw failure
    } else if (code === 'LEVEL_PROTOCOL_ERROR') {
      // While a server is being deployed, its proxy may answer 404, or with a page.
      plausible.delete(url)
      if (status === 410) this.#urls = this.#urls.filter(other => other !== url)
      if (this.#urls.length === 0 || (!this.#hasWorked && plausible.size === 0)) throw failure
    }
    this.#isLive = false
    this.#error = failure
    await this.#pause()
  }

  /** Runs one request. Resolves when the next should start immediately; a slow push continues beside that. */
  async #follow (url: string, attempt: AbortController): Promise<'next' | 'slow'> {
    const asked = [...this.#pendingSyncs]
    const before = this.#push
    if (before?.is === 'failed') await this.#onPushFailure(before.sending, before.error)
    // A slow push's stream starts at an old position, so a GET replaces it and reuses its answer.
    const answered = before?.is === 'answered' ? before : undefined
    const plan = { ...this.#policy.plan(this.#settings.timeoutMs), ...before?.ended && { limit: 0 } }
    const sending = answered?.sending ?? await this.#outbox?.next(this.#isLive, plan, this.#term) ?? READING
    const push = answered ? undefined : sending.push
    const stream = connect(url, this.#state.position, this.#settings, attempt, push, sending.watched)
    let chunk = stream.next()
    if (push) {
      clearTimeout(this.#pushTimer)
      this.#pushTimer = undefined
      this.#push = { is: 'sent', sending }
      if (await isSlow(chunk, Math.min(SLOW_MS, this.#settings.timeoutMs / 2))) {
        this.#detach(sending, chunk, attempt)
        return 'slow'
      }
    }
    for (let received = nothingAfter(this.#state, answered?.answer); ; chunk = stream.next()) {
      const events = (await chunk).value
      for (const event of events) {
        if (event.type === 'open') {
          this.#heartbeatMs = event.heartbeatMs
          this.#hasWorked = true
          const lacksProgress = this.#lacksProgress(sending, { ...answered?.answer, ...event })
          if (lacksProgress || sending.isProbe) {
            await this.#endAtOpen(sending, lacksProgress)
            return 'next'
          }
        }
        if (isRestart(event)) {
          // Emptying a copy with mutators would hide its pending mutations.
          if (this.#outbox !== null && this.#state.complete) this.#suspend()
          else await this.#reset()
        }
        received = receive(received, event, this.#state)
      }
      const update = updateOf(received, this.#state)
      if (update) received = await this.#apply(update, received, sending, asked)
      if (events.at(-1)?.type === 'reconnect') return 'next'
    }
  }

  /** A server that omits `progress` reports outcomes only in answer to a push of all in-doubt mutations. */
  #lacksProgress ({ push, watched }: OutgoingRequest, { receipt, progress }: Answer): boolean {
    return !!watched && !progress && (push ? receipt === 'unknown' : this.#policy.failures < BLIND_AFTER)
  }

  /** Ends a probe, or a request whose stream could not settle the mutations in doubt. */
  #endAtOpen ({ push }: OutgoingRequest, lacksProgress: boolean): Promise<void> | void {
    this.#current?.abort()
    if (!push && this.#push) return this.#push.ended
    this.#push = undefined
    return lacksProgress ? this.#policy.repeatAll() : this.#policy.onProbe()
  }

  /** Stores and reports an update, and resolves with what remains. `asked` has the `sync()` calls that `ready` ends. */
  async #apply (
    update: Update, { state, isReady, answer }: Received, sending: OutgoingRequest, asked: string[]
  ): Promise<Received> {
    if (state !== this.#state) {
      await (this.#outbox?.write(update, sending, state, this.#term) ??
        this.#store.write(this.#term, update.changes, state))
    }
    this.#state = state
    // Checked at each heartbeat too: a tab may have died before announcing its mutation.
    if (this.#outbox !== null) this.#hasPending = await this.#outbox.hasPending(this.#term)
    if (!this.#hasPending || (isReady && sending.push)) this.#policy.onSuccess(this.#hasPending)
    const synced = isReady ? asked.splice(0) : []
    if (isReady) {
      for (const id of synced) this.#pendingSyncs.delete(id)
      if (sending.push) this.#push = undefined
      if (this.#policy.isWaiting) this.#schedulePush(synced.length > 0 || this.#policy.failures === 1)
      this.#isLive = true
      this.#error = null
      this.#failures = 0
      this.#phase = 'live'
    }
    this.#continue()
    this.#report(update.changes.length > 0 || update.isReplacement || update.answer !== undefined, synced)
    return nothingAfter(state, isReady ? undefined : answer)
  }

  /** Begins the next request, if the copy is live and that request has something to do. */
  #continue (): void {
    const isPushDue = this.#push?.ended ? this.#push.is !== 'slow' : this.#hasPending && !this.#policy.isWaiting
    if (this.#isLive && (isPushDue || this.#pendingSyncs.size > 0)) this.#startNextRequest()
  }

  /** Awaits a slow push's answer in the background, while other requests read. */
  #detach (sending: OutgoingRequest, chunk: Promise<IteratorResult<LiveEvent[]>>, attempt: AbortController): void {
    const unlisten = onAbort(this.#term, () => { attempt.abort() })
    const ended: Promise<void> = chunk.then(
      ({ value }) => { this.#push = { is: 'answered', sending, ended, answer: value[0] } },
      error => { this.#push = { is: 'failed', sending, ended, error } }
    ).then(() => {
      unlisten()
      attempt.abort()
      this.#startNextRequest()
    })
    this.#push = { is: 'slow', sending, ended }
  }

  async #onPushFailure (sending: OutgoingRequest, failure: CopyError): Promise<void> {
    this.#push = undefined
    this.#policy.onFailure(sending, failure)
    if (isRefused(failure)) await this.#outbox?.unsend(sending, this.#term)
  }

  /** Starts the backoff after a failed push, once a read has succeeded. */
  #schedulePush (isUrgent: boolean): void {
    if (isUrgent || this.#term.aborted) this.#policy.isWaiting = false
    else {
      // The timer survives new requests, or short-lived streams would postpone pushes forever.
      this.#pushTimer ??= setTimeout(() => {
        this.#policy.isWaiting = false
        this.#pushTimer = undefined
        this.#continue()
      }, pauseOf(this.#policy.backoff - 1))
    }
  }

  /** Marks the copy as stale, and keeps the current request running until the next `ready`. */
  #suspend (): void {
    this.#isLive = false
    this.#phase = 'syncing'
    this.#report()
  }

  async #reset (): Promise<void> {
    this.#state = { ...this.#state, position: '', complete: false }
    this.#suspend()
    await this.#store.clear(this.#state.owner, this.#term)
    await this.#store.write(this.#term, [], this.#state)
    this.#report(true)
  }

  async #pause (): Promise<void> {
    const { signal } = this.#begin('paused')
    this.#report()
    await isSlow(new Promise<void>(resolve => { onAbort(signal, resolve) }), pauseOf(this.#failures++))
  }

  #report (changed = false, synced: readonly string[] = []): void {
    // A report says that the data are this owner's.
    if (!this.#isClaimed || this.#term.aborted) return
    const withinMs = 2 * (this.#heartbeatMs + this.#settings.timeoutMs)
    const { complete } = this.#state
    const isFirst = this.#reports++ === 0
    const error = this.#error ?? this.#policy.error
    this.#onReport({ isFirst, isLive: this.#isLive, complete, changed, synced, withinMs, error })
  }
}
