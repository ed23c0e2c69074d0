/** The keys and values of a queue. See `spec/queues.md`. */
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { cheapToSpread } from '../../database/copy-options.ts'
import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { crc32c } from '../../wire/crc32c.ts'
import { toHex } from '../../wire/hex.ts'
import type { Handle } from '../handle/index.ts'
import { handleOf } from '../handle/index.ts'
import type { DeadJob, QueueOwner } from './types.ts'

export type Operation = { type: 'put', key: string, value: string, ttlMs?: number } | { type: 'del', key: string }

export interface Range {
  readonly gt?: string
  readonly gte?: string
  readonly lt?: string
  readonly limit?: number
}

/** Only a running job has `dueKey`: the key, without its prefix, under which it waited. */
export type StoredJob = DeadJob & { readonly dueKey?: string }

export const TEXT = { keyEncoding: 'utf8', valueEncoding: 'utf8' } as const
/** The prefix of the sublevel that lists the names of all queues. */
export const REGISTRY = '!quorum-level.queues!'
/** One in so many waiting and dead jobs has a sample key. */
export const SAMPLE_RATE = 256
/** A transaction takes no further job once it writes so many characters. An observer writes at most 1 MiB. */
export const BATCH_CHARS = 128 * 1024

/** Frozen, so that a write does not copy it first. */
const WRITE_TEXT = Object.freeze(cheapToSpread({ ...TEXT }))
const TIME_DIGITS = 16
const encoder = new TextEncoder()

export function isQueueName (name: unknown): name is string {
  return typeof name === 'string' && /^[#-~]{1,128}$/.test(name)
}

/** All keys that begin with `prefix`, whose last character is ASCII. */
export function within (prefix: string): { gte: string, lt: string } {
  return { gte: prefix, lt: prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1) }
}

export function digitsOf (value: number): string {
  return String(Math.max(0, Math.floor(value))).padStart(TIME_DIGITS, '0')
}

/** When the job with this due key is due. */
export function timeOf (dueKey: string): number {
  return Number(dueKey.slice(0, TIME_DIGITS)) || 0
}

/** Null unless the text is a JSON object. */
export function parseObject (text: string): Record<string, any> | null {
  try {
    const value = JSON.parse(text)
    return typeof value === 'object' ? value : null
  } catch {
    return null
  }
}

/** A value that is no job becomes one without attempts left, so that it ends among the dead and blocks nothing. */
export function parseJob (key: string, text: string): StoredJob {
  const job = parseObject(text)
  if (typeof job?.id === 'string' && Number.isSafeInteger(job.attempts)) return job as StoredJob
  return { id: key, payload: text, attempts: Number.MAX_SAFE_INTEGER, error: 'The stored value is no job' }
}

/** Reads and writes one queue. It uses prefixes in place of sublevels, so one call reaches all of its keys. */
export class Storage {
  readonly owner: QueueOwner
  readonly handle: Handle
  readonly env: Environment
  readonly name: string
  readonly due: string
  readonly running: string
  readonly dead: string
  /** Leases and schedules: all that workers follow, apart from `due`. */
  readonly control: string
  readonly index: string
  readonly registryKey: string
  #origin = ''
  #count = 0

  /** `root`: the prefix of the sublevel that the queue's own programs see as their database. */
  constructor (owner: QueueOwner, name: string, root = '') {
    if (typeof owner?.transaction !== 'function') {
      throw new TypeError('The first argument of queue() must be a replicator or a client')
    }
    if (!isQueueName(name)) {
      throw new TypeError('The name of a queue must have 1 to 128 ASCII characters, without spaces, ! and "')
    }
    this.handle = handleOf(owner)
    if (this.handle.isEventual) {
      const message = 'With eventual consistency each node decides alone, so each would run every job: ' +
        "say consistency: 'strong'"
      throw new ReplicatorError(codes.notSupported, message)
    }
    this.owner = owner
    this.env = this.handle.env
    this.name = name
    this.due = `${root}!${name}!!due!`
    this.running = `${root}!${name}!!running!`
    this.dead = `${root}!${name}!!dead!`
    this.control = `${root}!${name}!!control!`
    this.index = `${root}!${name}!!index!`
    this.registryKey = root + REGISTRY + name
  }

  /** From 0 to 1. */
  random (): number {
    const [high = 0, low = 0] = this.env.randomBytes(2)
    return (high * 256 + low) / 65536
  }

  /** A due key that no job has had. Those of one millisecond sort in the order of the calls. */
  newKey (dueAt: number): string {
    if (this.#origin === '') {
      this.#origin = toHex(this.env.randomBytes(8))
      // A process that adds a single job must have the same chance to add a sample.
      this.#count = Math.floor(this.random() * SAMPLE_RATE)
    }
    return `${digitsOf(dueAt)}-${this.#origin}${(this.#count++).toString(16).padStart(10, '0')}`
  }

  idKey (id: string): string { return `${this.index}id/${id}` }

  /** A job whose id is its due key needs no entry to be found. */
  putWaiting (operations: Operation[], dueKey: string, id: string, value: string): void {
    operations.push({ type: 'put', key: this.due + dueKey, value })
    if (id !== dueKey) operations.push({ type: 'put', key: this.idKey(id), value: dueKey })
    if (dueKey.endsWith('00')) operations.push({ type: 'put', key: `${this.index}due/${dueKey}`, value: '' })
  }

  /** Makes a job that has run, or is dead, wait under a new key. */
  requeue (operations: Operation[], { dueKey, diedAt, ...job }: StoredJob, dueAt: number): void {
    this.putWaiting(operations, this.newKey(dueAt), job.id, JSON.stringify(job))
  }

  delWaiting (operations: Operation[], dueKey: string): void {
    operations.push({ type: 'del', key: this.due + dueKey })
    if (dueKey.endsWith('00')) operations.push({ type: 'del', key: `${this.index}due/${dueKey}` })
  }

  /** The job neither waits nor runs any more. */
  freeId (operations: Operation[], { id, dueKey }: StoredJob): void {
    if (id !== dueKey) operations.push({ type: 'del', key: this.idKey(id) })
  }

  putDead (operations: Operation[], stored: StoredJob, keepMs: number): void {
    const { dueKey, ...job } = stored
    const ttl = keepMs === Infinity ? {} : { ttlMs: keepMs }
    const value = JSON.stringify({ ...job, diedAt: Math.floor(this.env.wall()) })
    this.freeId(operations, stored)
    operations.push({ type: 'put', key: this.dead + job.id, value, ...ttl })
    if (isSampled(job.id)) operations.push({ type: 'put', key: `${this.index}dead/${job.id}`, value: '', ...ttl })
  }

  delDead (operations: Operation[], id: string): void {
    operations.push({ type: 'del', key: this.dead + id })
    if (isSampled(id)) operations.push({ type: 'del', key: `${this.index}dead/${id}` })
  }

  /** Lets monitors find the queue. Nothing reads the key in a transaction, so it causes no conflict. */
  register (operations: Operation[]): void {
    operations.push({ type: 'put', key: this.registryKey, value: '' })
  }

  transaction<Result>(fn: (tx: Transaction) => Promise<Result>, options?: TransactionOptions): Promise<Result> {
    return this.owner.transaction(fn, options)
  }

  /** A transaction for up to `limit` jobs. It takes fewer while the database finds it too large. */
  async batch<Result>(limit: number, fn: (tx: Transaction, limit: number) => Promise<Result>): Promise<Result> {
    try {
      return await this.transaction(tx => fn(tx, limit))
    } catch (error) {
      if (limit === 1 || (error as ReplicatorError).code !== codes.tooLarge) throw error
      return await this.batch(Math.ceil(limit / 4), fn)
    }
  }

  /** Without a transaction, it is a plain write. */
  write (tx: Transaction | undefined, operations: Operation[]): Promise<void> {
    const { db } = this.handle
    if (operations.length === 0) return Promise.resolve()
    if (tx !== undefined) return tx.batch(operations, { db, ...TEXT })
    const [first] = operations
    const isOnePut = operations.length === 1 && first?.type === 'put' && first.ttlMs === undefined
    return isOnePut ? db.put(first.key, first.value, WRITE_TEXT) : db.batch(operations, WRITE_TEXT)
  }

  async get (tx: Transaction, keys: string[]): Promise<Array<string | undefined>> {
    return keys.length === 0 ? [] : await tx.getMany<string, string>(keys, { db: this.handle.db, ...TEXT })
  }

  async has (tx: Transaction, keys: string[]): Promise<boolean[]> {
    return keys.length === 0 ? [] : await tx.hasMany<string>(keys, { db: this.handle.db, ...TEXT })
  }

  entries (tx: Transaction, range: Range): Promise<Array<[string, string]>> {
    return tx.iterator<string, string>({ db: this.handle.db, ...range, ...TEXT }).all()
  }

  /** A transaction that only reads, and sees all acknowledged writes, on an observer too. */
  async read<Result>(fn: (tx: Transaction) => Promise<Result>, options?: TransactionOptions): Promise<Result> {
    if (this.handle.isObserver) await this.owner.sync()
    return await this.transaction(fn, options)
  }
}

function isSampled (id: string): boolean {
  return crc32c(encoder.encode(id)) % SAMPLE_RATE === 0
}

export function charsOf (operations: readonly Operation[], from = 0): number {
  let chars = 0
  for (let i = from; i < operations.length; i++) {
    const operation = operations[i] as Operation
    chars += operation.key.length + (operation.type === 'put' ? operation.value.length : 0)
  }
  return chars
}
