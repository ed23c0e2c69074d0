import { onAbort } from '../../../base/wait.ts'
import type { Answer, Change, LiveEvent } from '../format.ts'
import type { Settings } from './connection.ts'
import { connect, isRefused } from './connection.ts'
import type { CopyError } from '../../../base/page/error.ts'
import type { Outbox, OutgoingRequest } from './outbox.ts'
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

/** A push that awaits its answer in the background, while other requests read. */
interface SlowPush {
  readonly sending: OutgoingRequest
  /** Resolves once `answer` or `error` is set. */
  readonly ended: Promise<void>
  answer?: Answer
  error?: CopyError
}

/** A push unanswered for this long becomes a `SlowPush`. A faster push's response becomes the next stream. */
const SLOW_MS = 500
const PAUSE_FIRST_MS = 500
const PAUSE_MAX_MS = 15_000
/**
 * After this many failed pushes, the copy follows even a server that cannot report which mutations its data include.
 */
const BLIND_AFTER = 3
/** The codes of errors that end one attempt. Any other is a failure of the store. */
const ATTEMPT_ERRORS = /^LEVEL_(UNAUTHORIZED|PROTOCOL_ERROR|CONNECTION_LOST|TIMEOUT)$/

/** Adds jitter, so a dead node's clients do not all reconnect together. */
function pauseOf (failures: number): number {
  return Math.random() * Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** failures)
}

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
 * Runs in the one mirror of a database that holds the connection, and stores the server's stream. The copy is syncing
 * until a request's `ready` event, and then live until a read fails or the server resets it.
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
  /** The push of the present request, until its answer is stored. */
  #unanswered: OutgoingRequest | undefined
  /** Set until the push's answer is stored or its failure handled. No other push starts meanwhile. */
  #slow: SlowPush | undefined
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
  /** Starts the next request immediately, unless the current one is still catching up. */
  #startNextRequest = (): void => {}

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
    onAbort(stop, () => { clearTimeout(this.#pushTimer) })
    const stored = await this.#store.read()
    if (stored?.owner === this.#state.owner) this.#state = stored
    else await this.#reset()
    this.#isClaimed = true
    this.#hasWorked = this.#state.position !== ''
    const plausible = new Set(urls)
    this.#report()
    for (let turn = Math.floor(Math.random() * urls.length); !stop.aborted;) {
      const attempt = new AbortController()
      const unlisten = onAbort(stop, () => { attempt.abort() })
      const url = urls[turn % urls.length] as string
      const isBesidePush = this.#isPushWaiting()
      try {
        // After a slow push, switch URLs: its server may be down.
        if (await this.#follow(url, attempt) === true) turn++
        else attempt.abort()
      } catch (error) {
        attempt.abort()
        const failure = error as CopyError
        const { code, status } = failure
        const sending = this.#unanswered
        if (stop.aborted || !ATTEMPT_ERRORS.test(String(code))) throw error
        if (attempt.signal.reason === this) continue
        turn++
        if (sending !== undefined) {
          // Reads may work although a push failed. The next request, a GET, will show.
          await this.#onPushFailure(sending, failure)
          if (isRefused(failure) && status !== 429) continue
        } else if (isBesidePush && code === 'LEVEL_CONNECTION_LOST') {
          // The server ends this stream whenever the push advances. If the server is down, the push will fail.
          if (this.#isPushWaiting()) await this.#pause(stop)
          continue
        } else if (code === 'LEVEL_UNAUTHORIZED') {
          await this.#reset()
          throw error
        } else if (code === 'LEVEL_PROTOCOL_ERROR') {
          // While a server is being deployed, its proxy may answer 404, or with a page.
          plausible.delete(url)
          if (status === 410) urls = urls.filter(other => other !== url)
          if (urls.length === 0 || (!this.#hasWorked && plausible.size === 0)) throw error
        }
        this.#isLive = false
        this.#error = failure
        await this.#pause(stop)
      } finally {
        unlisten()
      }
    }
  }

  /**
   * Runs one request. Resolves when the next should start immediately, with true if this one continues as a slow push.
   */
  async #follow (url: string, attempt: AbortController): Promise<true | void> {
    const asked = [...this.#pendingSyncs]
    const [outbox, policy, term, settings] = [this.#outbox, this.#policy, this.#term, this.#settings]
    ;[this.#startNextRequest, this.#unanswered] = [() => {}, undefined]
    const slow = { ...this.#slow } as Partial<SlowPush>
    if (slow.error) await this.#onPushFailure(slow.sending as OutgoingRequest, slow.error)
    // A slow push's stream starts at an old position, so a GET replaces it and reuses its answer.
    const sending = slow.answer
      ? slow.sending
      : await outbox?.next(this.#isLive, { ...policy.plan(settings.timeoutMs), ...slow.ended && { limit: 0 } }, term)
    const { push, watched } = sending ?? {}
    const stream = connect(url, this.#state.position, settings, attempt, slow.answer ? undefined : push, watched)
    let chunk = stream.next()
    if (push && !slow.answer) {
      clearTimeout(this.#pushTimer)
      ;[this.#unanswered, this.#pushTimer] = [sending, undefined]
      if (await isSlow(chunk, Math.min(SLOW_MS, settings.timeoutMs / 2))) {
        this.#detachSlowPush(sending as OutgoingRequest, chunk, attempt)
        return true
      }
    }
    let [changes, state]: [Change[], State] = [[], this.#state]
    let answer: Answer | undefined
    let isReplacement = false
    for (; ; chunk = stream.next()) {
      let isReady = false
      for (const event of (await chunk).value) {
        if (event.type === 'open') {
          [this.#heartbeatMs, this.#hasWorked] = [event.heartbeatMs, true]
          const { receipt, progress } = answer = { ...slow.answer, ...event }
          if (!receipt && !progress) answer = undefined
          // A 0.5.0 server reports outcomes only in answer to a push of all in-doubt mutations.
          const lacksProgress = watched && !progress && (push ? receipt === 'unknown' : policy.failures < BLIND_AFTER)
          if (lacksProgress || sending?.isProbe) {
            attempt.abort()
            if (!push && this.#slow) return await this.#slow.ended
            this.#slow = undefined
            return lacksProgress ? policy.repeatAll() : policy.onProbe()
          }
        }
        if (event.type === 'reset' || (event.type === 'open' && !event.resumed)) {
          // Emptying a copy with mutators would hide its pending mutations.
          isReplacement = outbox !== null && this.#state.complete
          if (isReplacement) this.#suspend()
          else await this.#reset()
          ;[changes, state, isReady] = [[], this.#state, false]
        } else if (event.type === 'changes') {
          for (const change of event.changes) changes.push(change)
          state = { ...state, position: event.position }
        } else if (event.type === 'ready') [state, isReady] = [{ ...state, complete: true }, true]
      }
      // Before `ready`, nobody knows which mutations of the answer the data include. So a complete copy waits for it.
      if (!isReady && this.#state.complete && (isReplacement || answer !== undefined)) continue
      const update = { changes, isReplacement, answer: isReady ? answer : undefined }
      if (state !== this.#state) {
        await (outbox?.write(update, sending as OutgoingRequest, state, term) ??
          this.#store.write(term, changes, state))
      }
      ;[this.#state, changes, isReplacement] = [state, [], false]
      // Checked at each heartbeat too: a tab may have died before announcing its mutation.
      if (outbox !== null) this.#hasPending = await outbox.hasPending(term)
      if (!this.#hasPending || (isReady && push)) policy.onSuccess(this.#hasPending)
      const synced = isReady ? asked.splice(0) : []
      if (isReady) {
        for (const id of synced) this.#pendingSyncs.delete(id)
        if (push) this.#slow = undefined
        if (policy.isWaiting) this.#schedulePush(synced.length > 0 || policy.failures === 1)
        ;[this.#isLive, this.#error, this.#failures, this.#unanswered, answer] = [true, null, 0, undefined, undefined]
        this.#startNextRequest = () => { attempt.abort(this) }
      }
      this.#continue()
      this.#report(update.changes.length > 0 || update.isReplacement || update.answer !== undefined, synced)
    }
  }

  /** Begins the next request, if the copy is live and that request has something to do. */
  #continue (): void {
    const isPushDue = this.#slow ? !this.#isPushWaiting() : this.#hasPending && !this.#policy.isWaiting
    if (this.#isLive && (isPushDue || this.#pendingSyncs.size > 0)) this.#startNextRequest()
  }

  /** Awaits a push's answer in the background, while other requests read. */
  #detachSlowPush (
    sending: OutgoingRequest, chunk: Promise<IteratorResult<LiveEvent[]>>, attempt: AbortController
  ): void {
    const unlisten = onAbort(this.#term, () => { attempt.abort() })
    const slow: SlowPush = this.#slow = {
      sending,
      ended: chunk.then(({ value }) => { slow.answer = value[0] }, error => { slow.error = error }).then(() => {
        unlisten()
        attempt.abort()
        this.#startNextRequest()
      })
    }
  }

  #isPushWaiting (): boolean { return this.#slow !== undefined && !this.#slow.answer && !this.#slow.error }

  async #onPushFailure (sending: OutgoingRequest, failure: CopyError): Promise<void> {
    this.#slow = undefined
    this.#policy.onFailure(sending, failure)
    if (isRefused(failure)) await this.#outbox?.unsend(sending, this.#term)
  }

  /** Starts the backoff after a failed push, once a read has succeeded. */
  #schedulePush (isUrgent: boolean): void {
    if (isUrgent || this.#term.aborted) this.#policy.isWaiting = false
    else {
      // The timer survives new requests, or short-lived streams would postpone pushes forever.
      this.#pushTimer ??= setTimeout(() => {
        [this.#policy.isWaiting, this.#pushTimer] = [false, undefined]
        this.#continue()
      }, pauseOf(this.#policy.backoff - 1))
    }
  }

  /** Marks the copy as stale, and keeps the current request running until the next `ready`. */
  #suspend (): void {
    this.#isLive = false
    this.#startNextRequest = () => {}
    this.#report()
  }

  async #reset (): Promise<void> {
    this.#state = { ...this.#state, position: '', complete: false }
    this.#suspend()
    await this.#store.clear(this.#state.owner, this.#term)
    await this.#store.write(this.#term, [], this.#state)
    this.#report(true)
  }

  #pause (stop: AbortSignal): Promise<void> {
    const pauseMs = pauseOf(this.#failures++)
    return new Promise(resolve => {
      const timer = setTimeout(() => { this.#startNextRequest() }, pauseMs)
      this.#startNextRequest = () => {
        clearTimeout(timer)
        stop.removeEventListener('abort', this.#startNextRequest)
        resolve()
      }
      stop.addEventListener('abort', this.#startNextRequest)
      this.#report()
    })
  }

  #report (changed = false, synced: readonly string[] = []): void {
    // A report says that the data are this owner's.
    if (!this.#isClaimed || this.#term.aborted) return
    const withinMs = 2 * (this.#heartbeatMs + this.#settings.timeoutMs)
    const [{ complete }, isFirst] = [this.#state, this.#reports++ === 0]
    const error = this.#error ?? this.#policy.error
    this.#onReport({ isFirst, isLive: this.#isLive, complete, changed, synced, withinMs, error })
  }
}
