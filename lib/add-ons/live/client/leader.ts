import { onAbort } from '../../../base/wait.ts'
import type { Answer, Change, LiveEvent } from '../format.ts'
import type { Settings } from './connection.ts'
import { connect, isRefused } from './connection.ts'
import type { CopyError } from '../../../base/page/error.ts'
import type { Outbox, OutgoingRequest } from './outbox.ts'
import type { State, Store } from './store.ts'
import { PushPolicy } from './push-policy.ts'

/** What the leader tells every mirror of its database, its own included. */
export interface Report {
  /** Of this leader. */
  readonly isFirst: boolean
  readonly isLive: boolean
  readonly complete: boolean
  /** The data have changed since the last report. */
  readonly changed: boolean
  /** The calls of `sync()` that are done. */
  readonly synced: readonly string[]
  /** While it is live, the next report comes within this time. */
  readonly withinMs: number
  /** Why the last attempt failed, until one succeeds; or why mutations wait. */
  readonly error: CopyError | null
}

/** A push whose answer has not come at once. It waits beside the requests that read. */
interface SlowPush {
  readonly sending: OutgoingRequest
  /** Resolves when it has an `answer` or an `error`. */
  readonly ended: Promise<void>
  answer?: Answer
  error?: CopyError
}

/** A push whose answer takes longer is slow. Until then, its own stream is expected to go on with the reading. */
const SLOW_MS = 500
const PAUSE_FIRST_MS = 500
const PAUSE_MAX_MS = 15_000
/** After so many failed pushes, the copy follows even a server that cannot tell which mutations its data include. */
const BLIND_AFTER = 3
/** The codes of errors that end one attempt. Any other is a failure of the store. */
const ATTEMPT_ERRORS = /^LEVEL_(UNAUTHORIZED|PROTOCOL_ERROR|CONNECTION_LOST|TIMEOUT)$/

/** Random, so that the clients of a dead node do not all arrive at the next one together. */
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

/** The one mirror of a database that has a connection, and writes. */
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
  /** Until its answer is stored, or its failure noted. There is no other push meanwhile. */
  #slow: SlowPush | undefined
  /** Ends the wait after a failed push. */
  #pushTimer: ReturnType<typeof setTimeout> | undefined
  #state: State
  /** The store holds nothing of another owner. */
  #isClaimed = false
  #reports = 0
  #isLive = false
  #hasPending = false
  #error: Error | null = null
  #heartbeatMs = 0
  #failures = 0
  /** A server has streamed to this copy, in this page or an earlier one, so its URL is right. */
  #hasWorked = false
  /** Begins the next request now, unless one is still catching up. */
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

  /** Only a request that begins after the call tells what was acknowledged before it, in the range or not. */
  requestSync (ids: readonly string[]): void {
    for (const id of ids) this.#pendingSyncs.add(id)
    if (ids.length > 0) this.#startNextRequest()
    else this.#report()
  }

  /** Sends a new mutation as soon as the copy is live. That shortens no pause. */
  onMutation (): void {
    this.#hasPending = true
    this.#continue()
  }

  /** Until its term ends. Rejects after a logout, if the store fails, or if all URLs are gone or none has worked. */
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
        // The server of a slow push may be away.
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
          // The failure of a push says nothing about reading: the next request is a GET, and tells.
          await this.#onPushFailure(sending, failure)
          if (isRefused(failure) && status !== 429) continue
        } else if (isBesidePush && code === 'LEVEL_CONNECTION_LOST') {
          // The server ends this stream whenever the push advances. If the server is away, the push will tell.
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

  /** Returns if the next request is to begin at once: true if this one is a slow push, which goes on. */
  async #follow (url: string, attempt: AbortController): Promise<true | void> {
    const asked = [...this.#pendingSyncs]
    const [outbox, policy, term, settings] = [this.#outbox, this.#policy, this.#term, this.#settings]
    ;[this.#startNextRequest, this.#unanswered] = [() => {}, undefined]
    const slow = { ...this.#slow } as Partial<SlowPush>
    if (slow.error) await this.#onPushFailure(slow.sending as OutgoingRequest, slow.error)
    // The stream of a slow push starts at an old position, so a GET takes its place, with its answer.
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
          // A server of 0.5.0 tells what it has decided only in answer to a push with all that is in doubt.
          const lacksProgress = watched && !progress && (push ? receipt === 'unknown' : policy.failures < BLIND_AFTER)
          if (lacksProgress || sending?.isProbe) {
            attempt.abort()
            if (!push && this.#slow) return await this.#slow.ended
            this.#slow = undefined
            return lacksProgress ? policy.repeatAll() : policy.onProbe()
          }
        }
        if (event.type === 'reset' || (event.type === 'open' && !event.resumed)) {
          // Emptying a copy with mutators would hide what is pending.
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
      // Also at each heartbeat: a tab may have died before it could announce its mutation.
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

  /** Lets a push wait for its first events, which begin with its answer, while other requests read. */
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

  /** The copy has been read since a push has failed, so the pause before the next one can begin. */
  #schedulePush (isUrgent: boolean): void {
    if (isUrgent || this.#term.aborted) this.#policy.isWaiting = false
    else {
      // The pause runs on through new requests, or streams that end early would keep pushes waiting for ever.
      this.#pushTimer ??= setTimeout(() => {
        [this.#policy.isWaiting, this.#pushTimer] = [false, undefined]
        this.#continue()
      }, pauseOf(this.#policy.backoff - 1))
    }
  }

  /** The copy is not up to date until the next `ready`, and the present request must go on until then. */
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
