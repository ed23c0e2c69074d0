import type { AnyLevel } from '../../../base/any-level.ts'
import type { Answer, Call, Change, Mutators, Push } from '../format.ts'
import { argsOf, PUSH_BYTES_MAX, SKIP } from '../format.ts'
import type { Settings } from './connection.ts'
import { Draft } from './draft.ts'
import { errorOf, withStoreCode } from '../../../base/page/error.ts'
import type { OutboxHead, Row, State, Store } from './store.ts'
import { fromBytes, HEAD, outboxOf } from './store.ts'

/** A call of `mutate()`, with the `id` that it returned. */
export interface Mutation { id: string, name: string, args: any }

export interface OutboxContents {
  /** Not yet confirmed by the server, the oldest first. */
  pending: Mutation[]
  /** Rolled back, and kept until `dismiss()`. */
  rejected: Array<Mutation & { reason: string }>
}

export interface PushPlan {
  /** The maximum number of mutations. With 0, the request only reads. */
  readonly limit: number
  /** The id of a mutation to replace by `SKIP`, which the server rejects. */
  readonly skip: string | undefined
  /** Whether the request only tests that pushes reach a server. */
  readonly isProbe: boolean
}

export interface OutgoingRequest {
  readonly push?: Push
  readonly isProbe?: boolean
  /** `OutboxHead.sent` before this request. */
  readonly sentBefore: number
  /** The device whose progress the stream should report. Set if some in-doubt mutations are not in this request. */
  readonly watched: string | null
}

/** Server data that the leader stores atomically. */
export interface Update {
  readonly changes: Change[]
  /** Whether the changes replace all data. */
  readonly isReplacement: boolean
  /** Identifies the mutations whose effects `changes` include. */
  readonly answer?: Answer | undefined
}

/** `at` is the creation time, which 0.5.0 did not store. A cancelled mutation has the name `SKIP`. */
type Entry = Call & { at?: number, reason?: string }

const PENDING_MAX = 1000
/** How many cancelled ids are remembered: more than can be in doubt at the same time. */
const CANCELLED_MAX = 200
/** A push's size without its user and mutations. */
const ENVELOPE_BYTES = 100

const keyOf = (n: number): string => String(n).padStart(16, '0')
const ageOf = (entry: Entry): number => entry.at === undefined ? 0 : Date.now() - entry.at

/**
 * The mutations of a page. A mutation is unsent, then sent (in doubt), and finally decided; a refused request makes it
 * unsent again. A complete copy always holds the server's data with the pending mutations on top: each change is one
 * batch, under a lock that all tabs share. A mutation is only ever sent under one device and number, even by a restored
 * browser profile, so the server runs it at most once.
 */
export class Outbox {
  readonly #db: AnyLevel
  readonly #store: Store
  readonly #owner: string
  readonly #settings: Settings

  constructor (db: AnyLevel, store: Store, owner: string, settings: Settings) {
    this.#db = db
    this.#store = store
    this.#owner = owner
    this.#settings = settings
  }

  async mutate (name: string, args: unknown, stop: AbortSignal): Promise<string> {
    if (!Object.hasOwn(this.#settings.mutators as Mutators, name)) throw new TypeError(`There is no mutator '${name}'`)
    const [id, text] = [crypto.getRandomValues(new Uint32Array(2)).join('-'), JSON.stringify(args)]
    await this.#locked(async (head, held) => {
      stop.throwIfAborted()
      const state = await this.#store.read()
      if (state?.owner !== this.#owner || !state.complete) throw errorOf('LEVEL_INCOMPLETE', 'The copy is not complete')
      if (head.last - head.done >= PENDING_MAX) throw errorOf('LEVEL_QUEUE_FULL', 'The outbox is full')
      const call = { n: ++head.last, id, name, args: text }
      if (this.#fitting([call]).length === 0) throw errorOf('LEVEL_TOO_LARGE', 'The mutation is too large')
      const draft = new Draft(this.#store, this.#settings)
      await draft.run(call)
      await draft.commit(held, [[HEAD, head], [keyOf(call.n), { ...call, at: Date.now() }]], state)
    })
    return id
  }

  /** Has a sublevel of its own, so that it also works after the mirror has ended. */
  async list (): Promise<OutboxContents> {
    const sublevel = outboxOf(this.#db)
    const entries: Entry[] = await sublevel.values().all()
      .catch((error: unknown) => { throw withStoreCode(error) }).finally(() => sublevel.close())
    const contents: OutboxContents = { pending: [], rejected: [] }
    // The head has the last key.
    if ((entries.pop() as OutboxHead | undefined)?.owner !== this.#owner) return contents
    for (const entry of entries) {
      const { id, name, reason } = entry
      if (name === SKIP) continue
      const mutation = { id, name, args: argsOf(entry) }
      if (reason === undefined) contents.pending.push(mutation)
      else contents.rejected.push({ ...mutation, reason })
    }
    return contents
  }

  async dismiss (id: string): Promise<void> {
    await this.#locked(async ({ done }, held) => {
      const entry = (await this.#entries(0, done)).find(each => each.id === id)
      if (entry !== undefined) await this.#store.write(held, [], undefined, [[keyOf(entry.n), undefined]])
    })
  }

  /** Resolves with whether the mutation was cancelled in time, or undefined while only a server knows. */
  cancel (id: string): Promise<boolean | undefined> {
    return this.#locked(async (head, held) => {
      const pending = await this.#entries(head.done, head.last)
      const entry = pending.find(each => each.id === id)
      if (entry !== undefined && entry.name !== SKIP) {
        // The entry keeps its number, which a server or a backup may know.
        Object.assign(entry, { name: SKIP, args: undefined })
        if (entry.n > head.sent) noteCancelled(head, id)
        const [rows, state]: [Row[], State | undefined] = [[[keyOf(entry.n), entry]], await this.#store.read()]
        const update = { changes: [], isReplacement: false }
        await this.#rebase(held, head, pending, rows, update, state?.owner === this.#owner ? state : undefined)
      }
      return head.cancelled?.includes(id) === true || (entry === undefined ? false : undefined)
    })
  }

  hasPending (term: AbortSignal): Promise<boolean> { return this.#locked(async ({ done, last }) => last > done, term) }

  /** Builds the next request, and first marks its mutations as sent. `term` aborts when leadership ends. */
  next (isLive: boolean, { limit, skip, isProbe }: PushPlan, term: AbortSignal): Promise<OutgoingRequest> {
    return this.#locked(async (head, held) => {
      const { device, done, sent, last } = head
      const { user } = this.#settings
      const reading = { sentBefore: sent, watched: sent > done ? device : null }
      // Offline mutations stay unsent, and so never in doubt, until a server has answered.
      if (limit === 0 || last === done || (sent === done && !isLive)) return reading
      // No server has a record of this device, so it runs nothing.
      const probe = { user, device: '-', mutations: [{ n: 1, id: '-', name: SKIP }] }
      if (isProbe) return { ...reading, push: probe, isProbe, watched: null }
      const entries = await this.#entries(done, done + limit)
      const first = entries[0] as Entry
      if (device === null) {
        const claim = { device: head.claim ?? first.id, done, ageMs: ageOf(first) }
        return { ...reading, push: { user, device, mutations: [], claim } }
      }
      const mutations = entries.slice(0, this.#fitting(entries).length || 1)
        .map(({ n, id, name, args }) => id === skip ? { n, id, name: SKIP } : { n, id, name, args })
      const end = done + mutations.length
      if (end > sent) await this.#store.write(held, [], undefined, [[HEAD, { ...head, sent: end }]])
      return { push: { user, device, mutations }, sentBefore: sent, watched: sent > end ? device : null }
    }, term)
  }

  /** Marks a refused request's mutations as unsent again. */
  unsend ({ sentBefore }: OutgoingRequest, term: AbortSignal): Promise<void> {
    return this.#locked(async (head, held) => {
      const sent = Math.max(sentBefore, head.done)
      for (const { id, name } of await this.#entries(sent, head.sent)) if (name === SKIP) noteCancelled(head, id)
      if (head.sent > sent) await this.#store.write(held, [], undefined, [[HEAD, { ...head, sent }]])
    }, term)
  }

  /** Undoes the pending mutations, applies the server's changes, settles what is decided, and replays the rest. */
  write (update: Update, sending: OutgoingRequest, state: State, term: AbortSignal): Promise<void> {
    return this.#locked(async (head, held) => {
      const pending = await this.#entries(head.done, head.last)
      const rows = update.answer ? settle(head, pending, update.answer, sending) : []
      await this.#rebase(held, head, pending, rows, update, state)
    }, term)
  }

  async #rebase (
    held: AbortSignal, head: OutboxHead, entries: Entry[], rows: Row[], update: Update, state: State | undefined
  ): Promise<void> {
    const draft = new Draft(this.#store, this.#settings)
    await draft.rebase(update.changes, update.isReplacement)
    for (const entry of entries.filter(({ n }) => n > head.done)) {
      if (head.device === null) head.claim ??= entry.id
      if (entry.name === SKIP && entry.n === head.done + 1 && entry.n > head.sent) {
        // This mutation was cancelled before being sent, so drop it.
        head.done = head.sent = entry.n
        rows.push([keyOf(entry.n), undefined])
      } else if (state?.complete) {
        // A mutation that throws on replay has no local effect, but the server still decides it.
        await draft.run(entry).catch(() => {})
      }
    }
    if (head.isShared && head.done === head.last) [head.device, head.claim, head.isShared] = [null, undefined, false]
    await draft.commit(held, entries.length > 0 ? [...rows, [HEAD, head]] : rows, state)
  }

  /** The first calls, as many as fit into one push. */
  #fitting (calls: Call[]): Call[] {
    const sizeOf = (value: unknown): number => fromBytes(JSON.stringify(value)).length + 1
    let bytes = ENVELOPE_BYTES + sizeOf(this.#settings.user)
    return calls.filter(call => (bytes += sizeOf(call)) <= PUSH_BYTES_MAX)
  }

  async #entries (after: number, last: number): Promise<Entry[]> {
    return last > after ? await this.#store.outbox.values({ gt: keyOf(after), lte: keyOf(last) }).all() : []
  }

  #locked<T> (fn: (head: OutboxHead, held: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#store.writers.lead(async held => {
      const [head, owner]: [OutboxHead | undefined, string] = [await this.#store.outbox.get(HEAD), this.#owner]
      return await fn(head?.owner === owner ? head : { owner, device: null, done: 0, sent: 0, last: 0 }, held)
    }, signal)
  }
}

function noteCancelled (head: OutboxHead, id: string): void {
  head.cancelled = [...head.cancelled ?? [], id].slice(-CANCELLED_MAX)
}

/** Moves `head` past the mutations that the answer decides, and returns their rows. */
function settle (head: OutboxHead, pending: Entry[], answer: Answer, { push, sentBefore }: OutgoingRequest): Row[] {
  const { receipt, remembersMs } = answer
  let { progress } = answer
  /** The mutations up to this one are settled. Without `progress`, as 'unknown'. */
  let end = 0
  if (typeof receipt === 'object') {
    Object.assign(head, { device: receipt.device, claim: undefined })
    const last = push?.mutations.at(-1)
    progress ??= last && { ...last, rejected: receipt.rejected }
  }
  if (progress !== undefined) {
    const { n, id } = progress
    end = n
    if (n > head.done && !pending.some(entry => entry.n === n && entry.id === id)) {
      [progress, head.isShared] = [undefined, true]
    }
  } else if (receipt === 'unknown') [end, head.isShared] = [head.last, true]
  else if (remembersMs !== undefined) {
    // A copy of this browser profile may have sent the older mutations.
    for (const entry of pending) if (ageOf(entry) >= remembersMs) end = entry.n
    head.claim = push?.claim?.device
  } else if (receipt === 'forgotten') {
    // Mutations first sent in this request are resent once the device has a new record.
    end = head.sent = Math.max(sentBefore, head.done)
    Object.assign(head, { device: null, claim: head.device })
  }
  const reasons = new Map(progress?.rejected)
  return pending.filter(({ n }) => n <= end).map(entry => {
    const { n, id, name } = entry
    const reason = progress !== undefined && n >= (progress.from ?? 0) ? reasons.get(n) : 'unknown'
    ;[head.done, head.sent] = [n, Math.max(n, head.sent)]
    if (name === SKIP && reason !== undefined && reason !== 'unknown') noteCancelled(head, id)
    return [keyOf(n), reason === undefined || name === SKIP ? undefined : { ...entry, reason }]
  })
}
