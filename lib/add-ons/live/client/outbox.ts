import type { AnyLevel } from '../../../base/any-level.ts'
import type { Call, Change, Mutators, Push, Receipt } from '../format.ts'
import { argsOf, PUSH_BYTES_MAX, PUSH_MUTATIONS_MAX } from '../format.ts'
import type { Settings } from './connection.ts'
import { Draft } from './draft.ts'
import { errorOf } from './error.ts'
import type { Head, Row, State, Store } from './store.ts'
import { fromBytes, HEAD, outboxOf } from './store.ts'

/** A call of `mutate()`. `id` is what that has resolved with. */
export interface Mutation { id: string, name: string, args: any }

export interface OutboxContents {
  /** Not yet confirmed by the server, the oldest first. */
  pending: Mutation[]
  /** Rolled back, and kept until `dismiss()`. */
  rejected: Array<Mutation & { reason: string }>
}

/** `isNew`: no earlier request had these mutations. */
export interface Sending { readonly push: Push, readonly isNew: boolean }

/** What the leader stores at once. */
export interface Update {
  readonly changes: Change[]
  /** The changes replace all data. */
  readonly isReplacement: boolean
  /** The changes have the effects of the push that this answers. */
  readonly receipt: Receipt | undefined
  readonly isNew: boolean | undefined
}

type Entry = Call & { reason?: string }

const PENDING_MAX = 1000
/** Of a push, beside its user and mutations. */
const ENVELOPE_BYTES = 100

const keyOf = (n: number): string => String(n).padStart(16, '0')

/**
 * The mutations of a page. A complete copy always holds the server's data with the pending mutations on top: each step
 * is one batch, under a lock that all tabs share.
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
    await this.#locked(async head => {
      stop.throwIfAborted()
      const state = await this.#store.read()
      if (state?.owner !== this.#owner || !state.complete) throw errorOf('LEVEL_INCOMPLETE', 'The copy is not complete')
      if (head.last - head.done >= PENDING_MAX) throw errorOf('LEVEL_QUEUE_FULL', 'The outbox is full')
      const call = { n: ++head.last, id, name, args: text }
      if (this.#fitting([call]).length === 0) throw errorOf('LEVEL_TOO_LARGE', 'The mutation is too large')
      const draft = new Draft(this.#store, this.#settings)
      await draft.run(call)
      await draft.commit([[HEAD, head], [keyOf(call.n), call]])
    })
    return id
  }

  /** Has a sublevel of its own, so that it also works after the mirror has ended. */
  async list (): Promise<OutboxContents> {
    const sublevel = outboxOf(this.#db)
    const entries: Entry[] = await sublevel.values().all().finally(() => sublevel.close())
    const contents: OutboxContents = { pending: [], rejected: [] }
    // The head has the last key.
    if ((entries.pop() as Head | undefined)?.owner !== this.#owner) return contents
    for (const entry of entries) {
      const { id, name, reason } = entry
      const mutation = { id, name, args: argsOf(entry) }
      if (reason === undefined) contents.pending.push(mutation)
      else contents.rejected.push({ ...mutation, reason })
    }
    return contents
  }

  async dismiss (id: string): Promise<void> {
    await this.#locked(async ({ done }) => {
      const entry = (await this.#entries(0, done)).find(each => each.id === id)
      if (entry !== undefined) await this.#store.outbox.del(keyOf(entry.n))
    })
  }

  hasPending (): Promise<boolean> { return this.#locked(async ({ done, last }) => last > done) }

  /** What the next request has to carry. A push is marked as sent first, and repeated unchanged until its receipt. */
  next (isLive: boolean): Promise<Sending | null> {
    return this.#locked(async head => {
      const { device, done, sent, last } = head
      const isNew = sent === done
      // What is written offline stays out of doubt until a server has answered.
      if (isNew && (!isLive || last === done)) return null
      let mutations: Call[] = []
      if (!isNew) mutations = await this.#entries(done, sent)
      else if (device !== null) {
        mutations = this.#fitting(await this.#entries(done, done + PUSH_MUTATIONS_MAX))
        await this.#store.outbox.put(HEAD, { ...head, sent: done + mutations.length })
      }
      return { push: { user: this.#settings.user, device, mutations }, isNew }
    })
  }

  /** Undoes the pending mutations, applies the server's changes, settles what is confirmed, and replays the rest. */
  write ({ changes, isReplacement, receipt, isNew }: Update, state: State): Promise<void> {
    return this.#locked(async head => {
      const draft = new Draft(this.#store, this.#settings)
      await draft.rebase(changes, isReplacement)
      const rows: Row[] = []
      if (receipt !== undefined) {
        // These mutations have certainly not run, so they go out again under a new device id.
        if (receipt === 'forgotten' && isNew) head.sent = head.done
        const known = typeof receipt === 'string' ? null : receipt
        const reasons = new Map(known?.rejected)
        for (const entry of await this.#entries(head.done, head.sent)) {
          const reason = known === null ? 'unknown' : reasons.get(entry.n)
          rows.push([keyOf(entry.n), reason === undefined ? undefined : { ...entry, reason }])
        }
        head.done = head.sent
        head.device = known?.device ?? null
        rows.push([HEAD, head])
      }
      // A mutation that throws now shows nothing, and the server still decides it.
      const pending = state.complete ? await this.#entries(head.done, head.last) : []
      for (const entry of pending) await draft.run(entry).catch(() => {})
      await draft.commit(rows, state)
    })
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

  #locked<T> (fn: (head: Head) => Promise<T>): Promise<T> {
    return this.#store.writers.lead(async () => {
      const [head, owner]: [Head | undefined, string] = [await this.#store.outbox.get(HEAD), this.#owner]
      return await fn(head?.owner === owner ? head : { owner, device: null, done: 0, sent: 0, last: 0 })
    })
  }
}
