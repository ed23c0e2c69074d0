import { codes, ReplicatorError } from '../base/errors.ts'
import { sleep } from '../base/wait.ts'
import type { Kernel } from '../kernel.ts'
import { HIDDEN, hiddenOwners } from '../store/keys.ts'
import { compareBytes, WireError } from '../wire/bytes.ts'
import { toHex } from '../wire/hex.ts'
import { Draft } from './draft.ts'
import type { Latest } from './export.ts'
import { latestOf } from './export.ts'
import type { Stored } from './heads.ts'
import { Heads, register, RESTORING } from './heads.ts'
import { ID_BYTES } from './model/delta.ts'
import type { Head } from './model/head.ts'
import { baseFor, encodeBase, encodeHead, FIRST_BASE, firstHead } from './model/head.ts'
import { union, WRITER_BYTES } from './model/vector.ts'
import { Moment } from './moment.ts'
import type { Scope } from './scope.ts'

/** The records of all exchanges begin with this. */
export const PREFIX: Uint8Array = Uint8Array.of(...HIDDEN, hiddenOwners.exchange)
const CLAIM_MS_MIN = 50
const PAUSE_MS_MAX = 50

/** Returns `'erase'` to have the head deleted. `attempt`: how many conflicts this step has had. */
export type Work = (draft: Draft, attempt: number) => Promise<'erase' | undefined>

/**
 * Runs the one kind of transaction that changes an exchange. Each reads and writes the head, so steps exclude each
 * other on all nodes of the site, without a lock. On this node they run one after the other.
 */
export class Steps {
  readonly heads: Heads
  latest: Latest | null = null
  readonly #kernel: Kernel
  readonly #scope: Scope
  readonly #signal: AbortSignal
  readonly #onHead: (head: Head) => void
  /** The position of the log when this was made. Later writes are dated, even if they come before the first step. */
  #began: number | null = null
  /** Never stored: a site that is restored or cloned must not use its dots again. */
  #writer = { id: '', counter: -1 }
  #last: Promise<unknown> = Promise.resolve()

  /** `signal`: ends the step that is under way, and no other begins. */
  constructor (kernel: Kernel, scope: Scope, signal: AbortSignal, onHead: (head: Head) => void) {
    this.heads = new Heads(scope, signal)
    this.#kernel = kernel
    this.#scope = scope
    this.#signal = signal
    this.#onHead = onHead
    const { run } = kernel.runner
    // A founder's data pass through the log before it is ready. If the run ends before, there is no step.
    run.changed.until(() => {
      if (run.status === 'ready') this.#began ??= run.node.core?.visible ?? null
      return this.#began !== null
    }, { signal }).catch(() => {})
  }

  /** The head, if nothing can have been written since its last step; else null. */
  get current (): Head | null {
    const { head } = this.heads.last ?? {}
    const { core, standing } = this.#kernel.runner.node
    return head !== undefined && head.place.first - 1 === core?.applied && standing.passes && !this.#signal.aborted
      ? head
      : null
  }

  /** Runs `fn` when no step is under way on this node, and none begins meanwhile. */
  alone<Result> (fn: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(fn)
    this.#last = Promise.allSettled([result])
    return result
  }

  /** One step, which runs again after a conflict. `wiping`: it begins that, whatever head is stored. */
  run (work: Work, wiping: Head['wiping'] = null): Promise<Draft> {
    return this.alone(async () => {
      for (let attempt = 0; ; attempt++) {
        this.#signal.throwIfAborted()
        const draft = await this.read(async moment => await this.#attempt(moment, work, attempt, wiping))
        if (draft !== null) return draft
        if (attempt > 1) await sleep(this.#scope.env, Math.min(attempt, PAUSE_MS_MAX), this.#signal)
      }
    })
  }

  /** Calls `fn` with a new moment, and closes that. Null if another node has changed the exchange under it. */
  async read<Result> (fn: (moment: Moment) => Promise<Result>): Promise<Result | null> {
    const moment = await Moment.take(this.#kernel, this.#signal)
    try {
      const before = moment.hasSnapshot ? null : await this.heads.bytesAt(moment)
      const [outcome] = await Promise.allSettled([fn(moment)])
      // A step that has committed was validated by the coordinator.
      const isValid = before === null || (outcome.status === 'fulfilled' && moment.hasCommitted)
      if (!isValid && compareBytes(before, await this.heads.bytesAt(moment)) !== 0) return null
      if (outcome.status === 'fulfilled') return outcome.value
      throw outcome.reason instanceof WireError ? corruptError(outcome.reason) : outcome.reason
    } finally {
      await moment.close()
    }
  }

  /** Null after a conflict. */
  async #attempt (moment: Moment, work: Work, attempt: number, wiping: Head['wiping']): Promise<Draft | null> {
    const { env, keys } = this.#scope
    const began = env.now()
    const stored = wiping === null ? await this.heads.at(moment) : await this.#purging(moment, wiping)
    const head = stored === null ? await this.#firstHead(moment, wiping) : withClockOf(moment, stored.head)
    if ((head.vector.get(this.#writer.id) ?? 0) !== this.#writer.counter) this.#drawWriter()
    const writer = { ...this.#writer }
    const draft = new Draft(moment, this.#scope, head, () => ({ writer: writer.id, counter: ++writer.counter }))
    // There is nothing left to purge.
    if (wiping === 'purge' && head.wiping === null) return draft
    const isErased = await work(draft, attempt) === 'erase'
    if (stored === null && wiping !== 'purge') await register(draft)
    if (!draft.isDirty && stored !== null) {
      this.#keep({ ...stored, head }, moment, moment.position)
      return draft
    }

    head.stamp = toHex(env.randomBytes(ID_BYTES))
    if (writer.counter > this.#writer.counter) head.vector = union(head.vector, new Map([[writer.id, writer.counter]]))
    const out = draft.finish()
    const base = head.wiping === null ? baseFor(head, stored?.base ?? FIRST_BASE) : FIRST_BASE
    if (base.id === head.stamp) out.add(keys.base, encodeBase(base))
    const bytes = encodeHead(head, base)
    out.add(keys.head, isErased ? null : bytes)
    if (isErased) out.add(keys.registration, null)
    // Transactions of the program, and steps of other nodes, cannot keep it out for long.
    const claimMs = attempt === 0 ? 0 : Math.ceil(2 * (env.now() - began)) + CLAIM_MS_MIN
    try {
      await moment.commit(out.finish(), [keys.head, RESTORING, ...draft.overwritten], draft.ranges, claimMs)
    } catch (error) {
      const { code, outcome } = error as ReplicatorError
      if (code === codes.conflict) return null
      // Another node may send these dots, and this site lose them after all.
      if (outcome !== 'aborted') this.#drawWriter()
      throw error
    }
    this.#writer = writer
    this.latest = stored && latestOf(stored.head, draft)
    this.#keep(isErased ? null : { bytes, base, head }, moment, moment.position + 1)
    return draft
  }

  /** The head, if a purge is under way. Any other is given up, so it may be damaged. */
  async #purging (moment: Moment, wiping: 'reset' | 'purge'): Promise<Stored | null> {
    const stored = await this.heads.at(moment).catch((error: ReplicatorError) => {
      if (error instanceof WireError || error.code === codes.logCorrupt) return null
      if (wiping === 'purge' && error.code === codes.exchangeMismatch) return null
      throw error
    })
    return wiping === 'purge' && stored?.head.wiping === wiping ? stored : null
  }

  async #firstHead (moment: Moment, wiping: Head['wiping']): Promise<Head> {
    const head = newHead(moment, this.#scope)
    if (wiping === 'purge' && (await this.heads.bytesAt(moment)).length === 0) return head
    const began = this.#began ?? Infinity
    if (wiping !== null || began >= moment.position) return { ...head, wiping }
    // What a restore has written meanwhile is old.
    return await moment.wasWritten(RESTORING, began + 1) ? head : { ...head, place: moment.placeAt(began + 1) }
  }

  /** `end`: where the log ends if nothing but this step has been applied since its moment. */
  #keep (stored: Stored | null, moment: Moment, end: number): void {
    const isNewest = moment.hub.applied === end
    // Its own write needs no version.
    if (isNewest && stored?.head.place.first === moment.position + 1) stored.head.place = moment.placeAt(end + 1)
    this.#began = Infinity
    this.heads.keep(stored, moment, isNewest)
    if (stored !== null) this.#onHead(stored.head)
  }

  #drawWriter (): void {
    this.#writer = { id: toHex(this.#scope.env.randomBytes(WRITER_BYTES)), counter: 0 }
  }
}

/** That of a site that adopts all its data. */
export function newHead (moment: Moment, { range }: Scope): Head {
  return firstHead(moment.placeAt(moment.position + 1), moment.stamp.time, Math.max(1, moment.stamp.age), range[0])
}

/** A copy. After a restore, the age of the log has begun anew: the site's clock goes on by the wall clock. */
function withClockOf (moment: Moment, head: Head): Head {
  if (moment.knows(head.place)) return { ...head }
  return { ...head, offset: head.now + Math.max(0, moment.stamp.time - head.time) - moment.stamp.age }
}

function corruptError (cause: WireError): ReplicatorError {
  const message = `A record of an exchange is damaged (${cause.message}): call reset() or purge() on it`
  return new ReplicatorError(codes.logCorrupt, message, { cause })
}
