import type { AbstractSublevel } from 'abstract-level'
import type { AnyLevel } from '../../../base/any-level.ts'
import { withStoreCode } from '../../../base/page/error.ts'
import { fenced } from '../../../base/page/lock.ts'
import type { Bytes, Change } from '../format.ts'
import type { Tabs } from './tabs.ts'
import { tabsOf } from './tabs.ts'

/** Stored in the same batch as the data. Without it, the data are nobody's. */
export interface State {
  /** The user and the path of the URL. */
  readonly owner: string
  readonly position: string
  /** The data are the whole range, as it was at the position. */
  readonly complete: boolean
}

/** The progress of the outbox, in numbers of mutations: `done` ≤ `sent` ≤ `last`. */
export interface Head {
  readonly owner: string
  device: string | null
  /** Without a device: the id to ask for. It is fixed before a mutation leaves, so that a backup asks for the same. */
  claim?: string | undefined
  /** Another copy of this profile has used the device. It is given up when no mutation is pending. */
  isShared?: boolean
  /** The ids of the last mutations that were cancelled in time. */
  cancelled?: string[]
  /** The mutations after this one are pending. */
  done: number
  /** The mutations up to this one may have reached a server. */
  sent: number
  last: number
}

/** A put, or without a value, a del. */
export type Row = [key: string, value: unknown]

type Sublevel<K, V> = AbstractSublevel<AnyLevel, any, K, V>

const raw = { keyEncoding: 'view', valueEncoding: 'view' }
const json = { valueEncoding: 'json' }
const STATE = 'state'
/** The keys of the fencing tokens, beside the state. */
const LEADER = 'leader'
const WRITER = 'writer'
export const HEAD = 'head'
/** Ends the owner of a copy with mutators. A mirror that cannot undo mutations takes that copy for somebody else's. */
export const WRITABLE = '+'

export function outboxOf (db: AnyLevel): Sublevel<string, any> {
  return db.sublevel('live-outbox', json)
}

/** The lock of the mirror that has the connection, and the messages between mirrors. */
export function mirrorsOf<Message> (db: AnyLevel, onMessage: (message: Message) => void): Tabs<Message> {
  return tabsOf(db, tokenKeyOf(db, LEADER), onMessage)
}

function tokenKeyOf (db: AnyLevel, name: string): string {
  return `${db.prefixKey('', 'utf8', false)}!live-state!${name}`
}

/** The copy, its state and its mutations, in sublevels. */
export class Store {
  /** The application reads this. The store writes through sublevels of its own, which stay open longer. */
  readonly view: AnyLevel
  readonly data: Sublevel<Uint8Array, Uint8Array>
  /** Mutations by their number, and the head. */
  readonly outbox: Sublevel<string, any>
  /** What the server has for each key that a pending mutation has written. */
  readonly undo: Sublevel<string, Change>
  /** A short lock for all that mutations touch. Its message says that the outbox has changed; true: it has grown. */
  readonly writers: Tabs<boolean>
  readonly #db: AnyLevel
  readonly #meta: Sublevel<string, State>

  /** `waitMs`: how long a write waits for another page. */
  constructor (db: AnyLevel, waitMs?: number, onOutbox: (hasGrown: boolean) => void = () => {}) {
    this.#db = db
    this.view = db.sublevel('live', { keyEncoding: db.keyEncoding(), valueEncoding: db.valueEncoding() })
    this.data = db.sublevel('live', raw)
    this.outbox = outboxOf(db)
    this.undo = db.sublevel('live-undo', json)
    this.writers = tabsOf(this.outbox, tokenKeyOf(db, WRITER), onOutbox, waitMs)
    this.#meta = db.sublevel('live-state', json)
  }

  read (): Promise<State | undefined> { return this.#meta.get(STATE) }

  /** The owner of the outbox, and the number of its last mutation; undefined if it has had none. */
  async lastMutation (): Promise<string | undefined> {
    const head: Head | undefined = await this.outbox.get(HEAD)
    return head && head.owner + head.last
  }

  /** Whether the copy is another owner's, or purged. One that is only being emptied still has its leader's token. */
  async isTaken (owner: string): Promise<boolean> {
    const state = await this.read()
    return state ? state.owner !== owner : !await this.#meta.get(LEADER, raw)
  }

  /**
   * Keeps only the outbox of `owner`, with or without mutators. The state and the head go first: if the page dies in
   * between, nobody resumes or trusts what is left.
   */
  async clear (owner: string, signal: AbortSignal): Promise<void> {
    await this.writers.lead(async held => {
      const head: Head | undefined = await this.outbox.get(HEAD)
      const lock: object = { ...fenced(held) }
      const steps = [() => this.#meta.del(STATE, lock), () => this.data.clear(lock), () => this.undo.clear(lock)]
      const isOwn = head?.owner === owner || head?.owner === owner + WRITABLE
      if (!isOwn) steps.push(() => this.outbox.del(HEAD, lock), () => this.outbox.clear(lock))
      // A purge leaves no key. A holder whose token is gone cannot write either.
      if (owner === '') steps.push(() => this.#meta.clear(lock))
      for (const step of steps) {
        held.throwIfAborted()
        await step()
      }
    }, signal)
  }

  /** `held`: of the lock that allows the write. */
  async write (
    held: AbortSignal, changes: readonly Change[], state?: State, outbox: Row[] = [], undo: Row[] = []
  ): Promise<void> {
    held.throwIfAborted()
    const operation = (sublevel: Sublevel<any, any>, key: unknown, value: unknown): any =>
      ({ type: value === undefined ? 'del' : 'put', sublevel, key, value })
    await this.#db.batch([
      ...changes.map(([key, value]) =>
        operation(this.data, fromBytes(key), value === undefined ? value : fromBytes(value))),
      ...outbox.map(row => operation(this.outbox, ...row)),
      ...undo.map(row => operation(this.undo, ...row)),
      ...state === undefined ? [] : [operation(this.#meta, STATE, state)]
    ], { ...fenced(held) } as object).catch((error: unknown) => { throw withStoreCode(error) })
  }

  async close (): Promise<void> {
    this.writers.close()
    await Promise.all([this.view, this.data, this.outbox, this.undo, this.#meta].map(each => each.close()))
  }
}

const encoder = new TextEncoder()

export function fromBytes (bytes: Bytes): Uint8Array {
  if (typeof bytes === 'string') return encoder.encode(bytes)
  const binary = atob(bytes[0])
  const decoded = new Uint8Array(binary.length)
  for (let i = 0; i < binary.length; i++) decoded[i] = binary.charCodeAt(i)
  return decoded
}
