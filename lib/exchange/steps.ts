import { codes, ReplicatorError } from '../base/errors.ts'
import { sleep } from '../base/wait.ts'
import type { Kernel } from '../kernel.ts'
import { HIDDEN, hiddenOwners } from '../store/keys.ts'
import { ARCHIVE_SUBLEVEL } from '../store/own-keys.ts'
import { compareBytes, WireError } from '../wire/bytes.ts'
import { toHex } from '../wire/hex.ts'
import { Draft, needed } from './draft.ts'
import { isSameRange } from './model/admission.ts'
import { ID_BYTES } from './model/delta.ts'
import type { Base, Head } from './model/head.ts'
import {
  baseFor, baseIdOf, decodeBase, decodeHead, encodeBase, encodeHead, FIRST_BASE, firstHead
} from './model/head.ts'
import { after, decodeRegistration, encodeRegistration } from './model/records.ts'
import { union, WRITER_BYTES } from './model/vector.ts'
import { Moment } from './moment.ts'
import type { Scope } from './scope.ts'

/** The records of all exchanges begin with this. */
export const PREFIX: Uint8Array = Uint8Array.of(...HIDDEN, hiddenOwners.exchange)
const RESTORING = new TextEncoder().encode(`!${ARCHIVE_SUBLEVEL}!restoring`)
const CLAIM_MS_MIN = 50
const PAUSE_MS_MAX = 50

/** A head, as it is stored. */
interface Stored {
  readonly bytes: Uint8Array
  readonly base: Base
  /** Its place may be further on, if the log has nothing for the exchange up to there. */
  readonly head: Head
}

/** Returns `'erase'` to have the head deleted. `attempt`: how many conflicts this step has had. */
export type Work = (draft: Draft, attempt: number) => Promise<'erase' | undefined>

/**
 * Runs the one kind of transaction that changes an exchange. Each reads and writes the head, so steps exclude each
 * other on all nodes of the site, without a lock. On this node they run one after the other.
 */
export class Steps {
  readonly #kernel: Kernel
  readonly #scope: Scope
  readonly #onHead: (head: Head) => void
  #stored: Stored | null = null
  /** The position of the log when this was made. Later writes are dated, even if they come before the first step. */
  #began: number | null = null
  /** Never stored: a site that is restored or cloned must not use its dots again. */
  #writer = { id: '', counter: -1 }
  #last: Promise<unknown> = Promise.resolve()

  constructor (kernel: Kernel, scope: Scope, onHead: (head: Head) => void) {
    this.#kernel = kernel
    this.#scope = scope
    this.#onHead = onHead
    const { run } = kernel.runner
    // A founder's data pass through the log before it is ready. If the run ends before, there is no step.
    run.changed.until(() => {
      if (run.status === 'ready') this.#began = run.node.core?.applied ?? null
      return this.#began !== null
    }).catch(() => {})
  }

  /** Runs `fn` when no step is under way on this node, and none begins meanwhile. */
  alone<Result> (fn: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(fn)
    this.#last = Promise.allSettled([result])
    return result
  }

  /** One step, which runs again after a conflict. `anyRange`: the stored exchange may have another range. */
  run (work: Work, signal: AbortSignal, anyRange = false): Promise<Draft> {
    const { env } = this.#scope
    return this.alone(async () => {
      for (let attempt = 0; ; attempt++) {
        signal.throwIfAborted()
        const draft = await this.read(async moment => await this.#attempt(moment, work, attempt, anyRange))
        if (draft !== null) return draft
        if (attempt > 1) await sleep(env, Math.min(attempt, PAUSE_MS_MAX), signal)
      }
    })
  }

  /** Calls `fn` with a new moment, and closes that. Null if another node has changed the exchange under it. */
  async read<Result> (fn: (moment: Moment) => Promise<Result>): Promise<Result | null> {
    const moment = await Moment.take(this.#kernel)
    try {
      const before = moment.hasSnapshot ? null : await this.#headBytes(moment)
      const [outcome] = await Promise.allSettled([fn(moment)])
      // A step that has committed was validated by the coordinator.
      const isValid = before === null || (outcome.status === 'fulfilled' && moment.hasCommitted)
      if (!isValid && compareBytes(before, await this.#headBytes(moment)) !== 0) return null
      if (outcome.status === 'fulfilled') return outcome.value
      throw outcome.reason instanceof WireError ? corruptError(outcome.reason) : outcome.reason
    } finally {
      await moment.close()
    }
  }

  /** The head at this moment; null if there is none. */
  async headAt (moment: Moment, anyRange = false): Promise<Stored | null> {
    const { keys, name, range } = this.#scope
    const [bytes, registration, restoring] = await moment.getMany([keys.head, keys.registration, RESTORING])
    if (restoring !== undefined) {
      throw new ReplicatorError(codes.incomplete, 'This database is being restored: the exchange waits until that ends')
    }
    if (bytes === undefined) return null
    const stored = await this.#decode(moment, bytes)
    const known = decodeRegistration(needed(registration))
    if (known.name === name && (anyRange || stored.head.wiping === 'purge' || isSameRange(known.range, range))) {
      return stored
    }
    const remedy = 'call purge() on it first, or use another name'
    throw mismatchError(`This database has the exchange ${JSON.stringify(known.name)} with another range: ${remedy}`)
  }

  async #headBytes (moment: Moment): Promise<Uint8Array> {
    return (await moment.getMany([this.#scope.keys.head]))[0] ?? new Uint8Array(0)
  }

  async #decode (moment: Moment, bytes: Uint8Array): Promise<Stored> {
    const known = this.#stored
    if (known !== null && compareBytes(known.bytes, bytes) === 0) return known
    const id = baseIdOf(bytes)
    const base = [FIRST_BASE, known?.base].find(base => base?.id === id) ??
      decodeBase(needed((await moment.getMany([this.#scope.keys.base]))[0]))
    return { bytes, base, head: decodeHead(bytes, base) }
  }

  /** Null after a conflict. */
  async #attempt (moment: Moment, work: Work, attempt: number, anyRange: boolean): Promise<Draft | null> {
    const { env, keys } = this.#scope
    const began = env.now()
    const stored = await this.headAt(moment, anyRange)
    const last = Math.min((this.#stored === null ? this.#began : null) ?? Infinity, moment.position)
    const head = stored === null ? newHead(moment, this.#scope, last) : withClockOf(moment, stored.head)
    if ((head.vector.get(this.#writer.id) ?? 0) !== this.#writer.counter) this.#drawWriter()
    const writer = { ...this.#writer }
    const draft = new Draft(moment, this.#scope, head, () => ({ writer: writer.id, counter: ++writer.counter }))
    const isErased = await work(draft, attempt) === 'erase'
    if (stored === null && !isErased) await register(draft)
    if (!draft.isDirty && stored !== null) {
      this.#remember({ ...stored, head })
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
    this.#remember({ bytes, base, head })
    return draft
  }

  #remember (stored: Stored): void {
    this.#stored = stored
    this.#onHead(stored.head)
  }

  #drawWriter (): void {
    this.#writer = { id: toHex(this.#scope.env.randomBytes(WRITER_BYTES)), counter: 0 }
  }
}

/** What was written up to the position `last` is adopted. */
export function newHead (moment: Moment, { range }: Scope, last = moment.position): Head {
  return firstHead(moment.placeAt(last + 1), moment.stamp.time, Math.max(1, moment.stamp.age), range[0])
}

/** A copy. After a restore, the age of the log has begun anew: the site's clock goes on by the wall clock. */
function withClockOf (moment: Moment, head: Head): Head {
  if (moment.knows(head.place)) return { ...head }
  return { ...head, offset: head.now + Math.max(0, moment.stamp.time - head.time) - moment.stamp.age }
}

/** Two exchanges of one key would each take the imports of the other for nothing, and lose them. */
async function register (draft: Draft): Promise<void> {
  const { moment, scope: { keys, name, range } } = draft
  for (let from = keys.registry[0], isEnd = false; !isEnd;) {
    const found = await moment.entries([from, keys.registry[1]], Infinity)
    for (const [key, bytes] of found.entries) {
      const other = decodeRegistration(bytes)
      from = after(key)
      if (compareBytes(other.range[0], range[1]) >= 0 || compareBytes(range[0], other.range[1]) >= 0) continue
      const names = `${JSON.stringify(name)} overlaps that of ${JSON.stringify(other.name)}`
      throw mismatchError(`The range of the exchange ${names}: call purge() on the one that is not used any more`)
    }
    isEnd = found.isEnd
  }
  draft.ranges.push(keys.registry)
  draft.store(keys.registration, encodeRegistration({ name, range }))
}

function mismatchError (message: string): ReplicatorError {
  return new ReplicatorError(codes.exchangeMismatch, message)
}

function corruptError (cause: WireError): ReplicatorError {
  return new ReplicatorError(codes.logCorrupt, `A record of an exchange is damaged: ${cause.message}`, { cause })
}
