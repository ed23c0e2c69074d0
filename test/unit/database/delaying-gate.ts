import { compareBytes } from '../../../lib/base/bytes.ts'
import { hashKey } from '../../../lib/core/model/operations.ts'
import { codes, ReplicatorError } from '../../../lib/base/errors.ts'
import type { Gate } from '../../../lib/database/gate.ts'
import type { ByteRange } from '../../../lib/store/keys.ts'
import type { Store } from '../../../lib/store/store.ts'
import type { Operation } from '../../../lib/wire/operations.ts'
import { decodeOperations } from '../../../lib/wire/operations.ts'

interface Pending {
  operations: Operation[]
  bytes: number
  done: Promise<void>
}

export interface DelayingGateOptions {
  /** Let every read wait for a turn, pending writes or not. */
  always?: boolean
  /** Do not apply writes before `release()`. */
  hold?: boolean
}

/** A gate for tests, in place of the replication core: applies each write by itself, a turn later. */
export class DelayingGate implements Gate {
  store!: Store
  readonly calls: string[] = []
  /** The operations of each write, and their encoded size. */
  readonly writes: Array<{ operations: Operation[], bytes: number }> = []
  readonly #always: boolean
  #pending: Pending[] = []
  #started!: () => void
  #start: Promise<void> = new Promise((resolve) => { this.#started = resolve })
  #isStarted = false
  #held: Promise<void> | null = null
  #release: () => void = () => {}
  #tail: Promise<void> = Promise.resolve()
  /** Fails the next writes with this error. */
  failure: Error | null = null
  /** What to do when the store closes, before it is drained. */
  beforeDrain: () => Promise<void> = async () => {}

  constructor ({ always = false, hold = false }: DelayingGateOptions = {}) {
    this.#always = always
    if (hold) this.hold()
  }

  assertComplete (): void {}
  unapplied (): [] { return [] }
  onSnapshot (): void {}
  waitForStore (): null { return null }
  warn (): void {}

  lookUp (): null { return null }

  lookUpRange (): null { return null }
  transact (): never { throw new Error('This gate has no transactions') }
  readonly age = 0
  onCloseCalled (): null { return null }
  onCloseSettled (): void {}
  onClosing (): void {}
  readonly drained = null

  get passes (): boolean {
    return this.#isStarted && !this.#always && this.#pending.length === 0
  }

  hold (): void {
    this.#held = new Promise((resolve) => { this.#release = resolve })
  }

  release (): void {
    this.#held = null
    this.#release()
  }

  write (body: Uint8Array): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure)
    const operations = decodeOperations(body)
    this.writes.push({ operations, bytes: body.byteLength })

    const start = this.#start
    const before = this.#tail
    const pending: Pending = { operations, bytes: body.byteLength, done: Promise.resolve() }
    pending.done = (async () => {
      await start
      await before.catch(() => {})
      await new Promise((resolve) => setImmediate(resolve))
      if (this.#held !== null) await this.#held
      try {
        await this.store.batch(operations, { sync: true })
      } finally {
        this.#pending = this.#pending.filter((other) => other !== pending)
      }
    })()
    pending.done.catch(() => {})
    this.#tail = pending.done
    this.#pending.push(pending)
    return pending.done
  }

  waitForKeys (keys: readonly Uint8Array[]): Promise<void> | null {
    return this.#wait((other) => keys.some((key) => compareBytes(key, other) === 0))
  }

  waitForHashes (hashes: readonly number[]): Promise<void> | null {
    return this.#wait((key) => hashes.includes(hashKey(key)))
  }

  waitForRange ({ gte, gt, lte, lt }: ByteRange): Promise<void> | null {
    return this.#wait((key) =>
      (gte === undefined || compareBytes(key, gte) >= 0) && (gt === undefined || compareBytes(key, gt) > 0) &&
      (lte === undefined || compareBytes(key, lte) <= 0) && (lt === undefined || compareBytes(key, lt) < 0))
  }

  waitToClear (range: ByteRange): Promise<void> | null {
    return this.passes ? null : this.waitForRange(range)
  }

  async onStoreOpening (): Promise<void> {}

  async onStoreOpen (): Promise<void> {
    this.calls.push('open')
    this.#isStarted = true
    this.#started()
  }

  async onStoreUnopened (): Promise<void> {
    // Like the life cycle, it minds that only while it waits for the first opening.
    if (this.calls.length === 0) this.calls.push('unopened')
  }

  async onStoreClosing (): Promise<void> {
    this.calls.push('closing')
    await this.beforeDrain()
    this.release()
    while (this.#pending.length > 0) await Promise.allSettled(this.#pending.map((pending) => pending.done))
    this.#isStarted = false
    this.#start = new Promise((resolve) => { this.#started = resolve })
    this.calls.push('drained')
  }

  #wait (touches: (key: Uint8Array) => boolean): Promise<void> | null {
    if (!this.#isStarted) return this.#start
    const last = this.#pending.filter(({ operations }) => operations.some((op) => touches(op.key))).at(-1)
    if (last !== undefined) return last.done.catch((cause) => { throw new ReplicatorError(codes.inDoubt, 'in doubt', { cause }) })
    return this.#always ? new Promise((resolve) => setImmediate(resolve)) : null
  }
}
