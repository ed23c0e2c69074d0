import type { AbstractSublevel } from 'abstract-level'
import type { AnyLevel } from '../../../base/any-level.ts'
import { errorOf, withStoreCode } from '../../../base/page/error.ts'
import type { Bytes, Call, Change } from '../format.ts'
import { SKIP } from '../format.ts'
import type { Delta, Records } from './revision.ts'
import { revisionOf, seal } from './revision.ts'
import type { Tabs } from './tabs.ts'
import { tabsOf } from './tabs.ts'

/** The copy's metadata, stored in the same batch as its data. Data without it have no owner. */
export interface State {
  /** The user, and the URL's path and query. */
  readonly owner: string
  readonly position: string
  /** Whether the data are the whole range as of `position`. */
  readonly complete: boolean
}

/** The progress of the outbox, in numbers of mutations: `done` ≤ `sent` ≤ `last`. */
export interface OutboxHead {
  readonly owner: string
  device: string | null
  /** The device id to request. Fixed before any mutation leaves the outbox, so that a backup requests the same id. */
  claim?: string | undefined
  /**
   * Whether another copy of this browser profile has used the device, which is then dropped once nothing is pending.
   */
  isShared?: boolean
  /** The ids of the last mutations that were cancelled in time. */
  cancelled?: string[]
  /** The mutations after this one are pending. */
  done: number
  /** The mutations up to this one may have reached a server. */
  sent: number
  last: number
}

export interface LastMutation {
  readonly owner: string
  readonly n: number
  /** Undefined unless the mutation is pending. */
  readonly id: string | undefined
}

/** A put, or without a value, a del. */
export type Row = [key: string, value: unknown]

type Sublevel<K, V> = AbstractSublevel<AnyLevel, any, K, V>

const raw = { keyEncoding: 'view', valueEncoding: 'view' }
const json = { valueEncoding: 'json' }
const utf8 = { keyEncoding: 'utf8', valueEncoding: 'utf8' }
const STATE = 'state'
/** The keys of the fencing tokens, beside the state. */
const LEADER = 'leader'
const WRITER = 'writer'
export const HEAD = 'head'
/** The suffix of `owner` for a copy with mutators. A mirror that cannot undo mutations treats that copy as foreign. */
export const WRITABLE = '+'

function isOwnOutbox (ofOutbox: string | undefined, owner: string): boolean {
  return ofOutbox === owner || ofOutbox === owner + WRITABLE
}

function userOf (owner: string): string {
  return JSON.parse(owner.replace(/\+$/, ''))[0]
}

function operation (sublevel: Sublevel<any, any>, key: unknown, value: unknown): any {
  return { type: value === undefined ? 'del' : 'put', sublevel, key, value }
}

export function outboxOf (db: AnyLevel): Sublevel<string, any> {
  return db.sublevel('live-outbox', json)
}

/** The lock of the mirror that has the connection, and the messages between mirrors. */
export function mirrorsOf<Message> (db: AnyLevel, onMessage: (message: Message) => void): Tabs<Message> {
  return tabsOf(db, keysOf(db, LEADER), onMessage)
}

function keysOf (db: AnyLevel, token: string): { prefixes: string[], token: string } {
  const prefixOf = (suffix: string): string => `${db.prefixKey('', 'utf8', false)}!live${suffix}!`
  return { prefixes: ['', '-state', '-outbox', '-undo'].map(prefixOf), token: prefixOf('-state') + token }
}

/** The copy, its state and its mutations, in sublevels. */
export class Store {
  /** The application reads this. The store writes through sublevels of its own, which stay open longer. */
  readonly view: AnyLevel
  readonly data: Sublevel<Uint8Array, Uint8Array>
  /** Mutations by their number, and the head. */
  readonly outbox: Sublevel<string, any>
  /** The server's value of each key that a pending mutation has written. */
  readonly undo: Sublevel<string, Change>
  /**
   * A briefly held lock for everything that mutations touch. Its messages announce outbox changes; true means a new
   * mutation.
   */
  readonly writers: Tabs<boolean>
  /** Called after `write()` has stored a `state` that is complete. */
  onDelta: ((delta: Delta) => void) | undefined
  readonly #db: AnyLevel
  readonly #meta: Sublevel<string, State>

  /** `waitMs`: how long a write waits for another page. */
  constructor (db: AnyLevel, waitMs?: number, onOutbox: (hasGrown: boolean) => void = () => {}) {
    this.#db = db
    this.view = db.sublevel('live', { keyEncoding: db.keyEncoding(), valueEncoding: db.valueEncoding() })
    // A write would never reach the server, and would stay in the copy.
    const refuse = (): Promise<never> =>
      Promise.reject(errorOf('LEVEL_NOT_SUPPORTED', 'copy.db is read-only: use a mutator'))
    Object.assign(this.view, { _put: refuse, _del: refuse, _batch: refuse, _clear: refuse })
    this.data = db.sublevel('live', raw)
    this.outbox = outboxOf(db)
    this.undo = db.sublevel('live-undo', json)
    this.writers = tabsOf(this.outbox, keysOf(db, WRITER), onOutbox, waitMs)
    this.#meta = db.sublevel('live-state', json)
  }

  read (): Promise<State | undefined> { return this.#meta.get(STATE) }

  async records (): Promise<Records> {
    const keys = [this.#meta.prefixKey(STATE, 'utf8', true), this.outbox.prefixKey(HEAD, 'utf8', true)]
    const [state, head] = await this.#db.getMany<string, string>(keys, utf8)
    return [state, head && JSON.parse(head)]
  }

  /** Undefined if the outbox has had no mutation. */
  async lastMutation (): Promise<LastMutation | undefined> {
    // The head has the last key.
    const [head, entry] = await this.outbox.values({ reverse: true, limit: 2 }).all()
    return head?.owner && { owner: head.owner, n: head.last, id: head.last > head.done ? entry?.id : undefined }
  }

  /**
   * Whether another owner has pending mutations. With `wasOwn`, also true if the copy now has another owner, or was
   * purged. A reset is not mistaken for a purge, because it keeps the leader's fencing token.
   */
  async isTaken (owner: string, wasOwn: boolean): Promise<boolean> {
    const last = await this.lastMutation()
    if (last?.id !== undefined && !isOwnOutbox(last.owner, owner)) return true
    if (!wasOwn) return false
    const state = await this.read()
    return state ? state.owner !== owner : !await this.#meta.get(LEADER, raw)
  }

  /**
   * Deletes the copy, and the outbox too unless it belongs to `owner`'s user. The state is deleted before the data, and
   * the outbox head before its entries, so that nothing resumes from the remains if the page dies in between.
   */
  async clear (owner: string, signal: AbortSignal): Promise<void> {
    await this.writers.lead(async held => {
      const head: OutboxHead | undefined = await this.outbox.get(HEAD)
      const steps = [() => this.#meta.del(STATE), () => this.data.clear(), () => this.undo.clear()]
      if (!head?.owner || owner === '' || userOf(head.owner) !== userOf(owner)) {
        steps.push(() => this.outbox.del(HEAD), () => this.outbox.clear())
      } else if (!isOwnOutbox(head.owner, owner)) {
        const rows = await this.#rejectedRows(head, owner)
        steps.push(() => this.outbox.batch(rows.map(row => operation(this.outbox, ...row))))
      }
      // A purge leaves no key. A holder whose token is gone cannot write either.
      if (owner === '') steps.push(() => this.#meta.clear())
      for (const step of steps) await this.writers.write(held, step)
    }, signal)
  }

  /**
   * Hands the outbox to the same user at another URL. That URL may select another range, so all pending mutations are
   * rejected. The device is dropped, because a push to the old URL may still arrive.
   */
  async #rejectedRows ({ done, sent, last, cancelled }: OutboxHead, owner: string): Promise<Row[]> {
    const entries: Array<[string, Call]> = await this.outbox.iterator({ lt: HEAD }).all()
    return [
      ...entries.filter(([, { n }]) => n > done).map(([key, call]): Row =>
        [key, call.name === SKIP ? undefined : { ...call, reason: call.n > sent ? 'url changed' : 'unknown' }]),
      [HEAD, { owner: owner.replace(/\+?$/, WRITABLE), device: null, cancelled, done: last, sent: last, last }]
    ]
  }

  /** `held` is the lock's signal. Changing a complete copy requires `state`, to advance the revision. */
  async write (
    held: AbortSignal, changes: readonly Change[], state?: State, outbox: Row[] = [], undo: Row[] = []
  ): Promise<void> {
    const fail = (error: unknown): never => { throw withStoreCode(error) }
    const before = state?.complete && await this.records().catch(fail)
    const text = state && seal(state)
    await this.writers.write(held, () => this.#db.batch([
      ...changes.map(([key, value]) =>
        operation(this.data, fromBytes(key), value === undefined ? value : fromBytes(value))),
      ...outbox.map(row => operation(this.outbox, ...row)),
      ...undo.map(row => operation(this.undo, ...row)),
      ...state === undefined ? [] : [{ ...operation(this.#meta, STATE, text), ...utf8 }]
    ])).catch(fail)
    if (!before) return
    const head = new Map(outbox).get(HEAD) as OutboxHead | undefined
    this.onDelta?.({ from: revisionOf(before), to: revisionOf([text, head ?? before[1]]), changes })
  }

  async close (): Promise<void> {
    this.writers.close()
    await Promise.all([this.view, this.data, this.outbox, this.undo, this.#meta].map(each => each.close()))
  }
}

const encoder = new TextEncoder()

/** How many bytes are passed as the arguments of one call. */
const ARGUMENTS_MAX = 8192

/** One character for each byte. Such strings sort as their bytes do. */
export function toBinary (bytes: Uint8Array): string {
  if (bytes.length <= ARGUMENTS_MAX) return Reflect.apply(String.fromCharCode, null, bytes)
  const half = bytes.length >>> 1
  return toBinary(bytes.subarray(0, half)) + toBinary(bytes.subarray(half))
}

export function fromBytes (bytes: Bytes): Uint8Array {
  if (typeof bytes === 'string') return encoder.encode(bytes)
  const binary = atob(bytes[0])
  const decoded = new Uint8Array(binary.length)
  for (let i = 0; i < binary.length; i++) decoded[i] = binary.charCodeAt(i)
  return decoded
}
