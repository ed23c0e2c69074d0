import { fixedLimits, optionLimits } from '../../config/limits.ts'
import { tooLarge } from '../../database/too-large.ts'

const [SHARE, TOTAL] = [fixedLimits.clientReadBytes.value, fixedLimits.clientsReadBytes.value]
const ANSWER_BYTES = fixedLimits.clientBytes.value
/** What a read reserves for each value, whose size only the read reveals: the default of `valueBytesMax`. */
export const VALUE_BYTES = optionLimits.valueBytesMax.value
/** So many values are read at a time, which leaves room in a client's share for those of earlier steps. */
export const STEP_KEYS = (SHARE - ANSWER_BYTES) / VALUE_BYTES
/** The reservation for a piece of an iterator or feed, which may end with a value of any size. */
export const PIECE_RESERVATION = 2 * VALUE_BYTES

interface Waiting {
  readonly bytes: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** One client's part of a `ReadBudget`. Only the budget changes it. */
export class Account {
  /** The bytes that its running reads have reserved. */
  reserved = 0
  /** The bytes that were sent to it since its transport asked for a pause. */
  unread = 0
  readonly queue: Waiting[] = []

  hasRoom (bytes: number): boolean { return this.unread === 0 && this.reserved + bytes <= SHARE }
}

/**
 * Bounds the memory of the clients' reads. A read reserves its worst case before it begins, and its answer counts until
 * the transport has taken it. No read waits for the budget while it holds a part of it, so there is no deadlock.
 */
export class ReadBudget {
  /** For the values that increments and renewals read. It goes first, so that no lease waits behind clients' reads. */
  readonly #writes = new Account()
  /** The accounts that may have a read to admit, in the order of their turns. */
  readonly #turns = new Set<Account>()
  #reserved = 0
  #unread = 0
  /** When a read was last admitted from a queue, or began to wait as the only one. */
  #movedAt = 0
  readonly #now: () => number

  constructor (now: () => number) {
    this.#now = now
  }

  get unread (): number { return this.#unread }

  /** Whether unread answers alone keep the next read waiting, and none was admitted since `time`. */
  isStalledSince (time: number): boolean {
    const next = this.#next()?.queue[0]
    return next !== undefined && this.#movedAt <= time && this.#unread + next.bytes > TOTAL
  }

  /** Null if the bytes are reserved at once; else resolves when they are. */
  reserve (account: Account, bytes: number): Promise<void> | null {
    if (this.#turns.size === 0 && account.queue.length === 0 && account.hasRoom(bytes) && this.#hasRoom(bytes)) {
      this.#count(account, bytes)
      return null
    }
    return new Promise((resolve, reject) => {
      account.queue.push({ bytes, resolve, reject })
      this.#admit(account)
    })
  }

  release (account: Account, bytes: number): void {
    this.#count(account, -bytes)
    this.#admit(account)
  }

  /** Runs the reads of a write. */
  async forWrite<Result> (bytes: number, read: () => Promise<Result>): Promise<Result> {
    await this.reserve(this.#writes, bytes)
    try {
      return await read()
    } finally {
      this.release(this.#writes, bytes)
    }
  }

  setUnread (account: Account, bytes: number): void {
    this.#unread += bytes - account.unread
    account.unread = bytes
    this.#admit(account)
  }

  /** Rejects the reads that wait. Those that run release their bytes when they end. */
  close (account: Account, error: Error): void {
    for (const { reject } of account.queue.splice(0)) reject(error)
    this.setUnread(account, 0)
  }

  #hasRoom (bytes: number): boolean { return this.#reserved + this.#unread + bytes <= TOTAL }

  #count (account: Account, bytes: number): void {
    account.reserved += bytes
    this.#reserved += bytes
  }

  #next (): Account | undefined {
    return this.#turns.has(this.#writes) ? this.#writes : this.#turns.values().next().value
  }

  /** Admits one read of each account in turn. One without room of its own leaves the turns until it has `changed`. */
  #admit (changed: Account): void {
    if (changed.queue.length > 0) {
      if (this.#turns.size === 0) this.#movedAt = this.#now()
      this.#turns.add(changed)
    }
    while (this.#turns.size > 0) {
      const account = this.#next() as Account
      const read = account.queue[0]
      const isReady = read !== undefined && account.hasRoom(read.bytes)
      // Smaller reads do not overtake it, or it might wait for ever.
      if (isReady && !this.#hasRoom(read.bytes)) return
      this.#turns.delete(account)
      if (!isReady) continue
      account.queue.shift()
      this.#count(account, read.bytes)
      this.#movedAt = this.#now()
      this.#turns.add(account)
      read.resolve()
    }
  }
}

type Value = Uint8Array | undefined

/** The reservation for `readInSteps()`. */
export function reservationFor (keys: readonly Uint8Array[]): number {
  return keys.length > STEP_KEYS ? SHARE : keys.length * VALUE_BYTES
}

/** Reads within `reservationFor(keys)`. Throws as soon as what it keeps of the values is too large for one answer. */
export async function readInSteps (
  keys: readonly Uint8Array[],
  read: (keys: Uint8Array[]) => Promise<Value[]>,
  keep: (value: Uint8Array, index: number) => Value = value => value
): Promise<Value[]> {
  const values: Value[] = []
  for (let bytes = 0; values.length < keys.length;) {
    for (const value of await read(keys.slice(values.length, values.length + STEP_KEYS))) {
      const kept = value && keep(value, values.length)
      bytes += kept?.length ?? 0
      values.push(kept)
    }
    if (bytes > ANSWER_BYTES) throw tooLarge(`Values of ${bytes} bytes are too large for one answer`)
  }
  return values
}
