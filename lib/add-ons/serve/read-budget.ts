import type { Environment, Timer } from '../../base/env.ts'
import { fixedLimits } from '../../config/limits.ts'

const BYTES_MAX = fixedLimits.clientsReadBytes.value
/** One client reserves at most this much, so that others need not wait for it. */
const CLIENT_BYTES_MAX = BYTES_MAX / 2
/** The maximum number of concurrent reads per client, whatever their size. */
const READS_MAX = 32
/** Caps one read's reservation at the largest possible answer. */
const READ_BYTES_MAX = fixedLimits.clientBytes.value
/** An event loop turn is slow if it continues this long after a read has ended. */
const SLOW_TURN_MS = 10
const DELAY_MS_MAX = 500

type Clock = Pick<Environment, 'now' | 'nextTurn' | 'setTimer'>

interface Waiter {
  readonly estimate: () => number
  readonly resolve: (bytes: number) => void
  readonly reject: (error: Error) => void
}

/** The clients of one secret. */
interface Group {
  reserved: number
  /** The accounts with waiting reads, in round-robin order. */
  readonly waiting: Set<ReadAccount>
}

/**
 * Limits the memory of all clients' running reads. The secret that has reserved least goes first, and its clients are
 * served round-robin, one read each.
 *
 * Reads also take CPU, and each step of another client's call needs an event loop turn. So a client with queued reads
 * whose answers made a turn slow is throttled for that turn's duration.
 */
export class ReadBudget {
  reserved = 0
  /** The groups with waiting reads. */
  readonly waiting = new Set<Group>()
  readonly #groups = new WeakMap<object, Group>()
  /** The accounts that finished a read in this turn, and have more waiting. */
  readonly answered = new Set<ReadAccount>()
  readonly #env: Clock
  #isDue = false

  constructor (env: Clock) {
    this.#env = env
  }

  /** `key` is the same for all clients of a secret. */
  groupOf (key: object): Group {
    const group = this.#groups.get(key) ?? { reserved: 0, waiting: new Set() }
    this.#groups.set(key, group)
    return group
  }

  /** Starts waiting reads in the next turn, after the finished reads' answers are sent. */
  schedule (): void {
    if (this.#isDue || this.waiting.size === 0) return
    this.#isDue = true
    const since = this.#env.now()
    this.#env.nextTurn(() => {
      this.#isDue = false
      const turnMs = this.#env.now() - since
      if (turnMs > SLOW_TURN_MS) {
        for (const each of this.answered) each.throttle(this.#env, Math.min(turnMs, DELAY_MS_MAX))
      }
      this.answered.clear()
      while (this.waiting.size > 0) {
        const group = [...this.waiting].reduce((a, b) => b.reserved < a.reserved ? b : a)
        const account = group.waiting.values().next().value as ReadAccount
        const bytes = account.nextBytes()
        // Smaller reads must not overtake this one, or it could starve.
        if (bytes !== null && this.reserved + bytes > BYTES_MAX) return
        group.waiting.delete(account)
        this.waiting.delete(group)
        if (group.waiting.size > 0) this.waiting.add(group)
        if (bytes !== null) account.startNext(bytes)
      }
    })
  }
}

const budgets = new WeakMap<object, ReadBudget>()

/** The one budget of a replicator, which its clients share with the HTTP API. Its settings identify it. */
export function readBudgetOf ({ settings, env }: { readonly settings: object, readonly env: Clock }): ReadBudget {
  const budget = budgets.get(settings) ?? new ReadBudget(env)
  budgets.set(settings, budget)
  return budget
}

/** One client's share of the budget. Its reads start in the order of their calls. */
export class ReadAccount {
  readonly #budget: ReadBudget
  readonly #group: Group
  readonly #waiters: Waiter[] = []
  #reserved = 0
  #reads = 0
  #isPaused = false
  #throttleTimer: Timer | null = null
  #error: Error | null = null
  #urgent: ReadAccount | null = null

  constructor (budget: ReadBudget, group: Group) {
    this.#budget = budget
    this.#group = group
  }

  /** A second account, whose reads wait neither behind this client's other reads, nor behind those of its secret. */
  get urgent (): ReadAccount {
    return (this.#urgent ??= new ReadAccount(this.#budget, this.#budget.groupOf(this.#group)))
  }

  /** Runs `read` once there is room for the bytes that `estimate` then returns. */
  async run<Result> (estimate: () => number, read: () => Promise<Result>): Promise<Result> {
    const reserving = this.reserve(estimate)
    const bytes = typeof reserving === 'number' ? reserving : await reserving
    try {
      return await read()
    } finally {
      this.release(bytes)
    }
  }

  /** Returns the reserved bytes, which the caller must release. */
  reserve (estimate: () => number): number | Promise<number> {
    if (this.#error !== null) throw this.#error
    const budget = this.#budget
    const bytes = this.#waiters.length + budget.waiting.size === 0 ? this.#admissible(estimate) : null
    if (bytes !== null && budget.reserved + bytes <= BYTES_MAX) return this.#take(bytes)
    return new Promise((resolve, reject) => {
      if (this.#waiters.push({ estimate, resolve, reject }) === 1) this.#enqueue()
    })
  }

  release (bytes: number): void {
    this.#reads--
    if (this.#waiters.length > 0) this.#budget.answered.add(this)
    this.resize(bytes, 0)
  }

  /** Replaces a reservation's estimate with its true size, even beyond the budget. Returns the bytes to release. */
  resize (reserved: number, bytes: number): number {
    this.#add(bytes - reserved)
    this.#enqueue()
    return bytes
  }

  /** Starts no read for `ms`. */
  throttle (env: Clock, ms: number): void {
    this.#throttleTimer?.cancel()
    this.#throttleTimer = env.setTimer(() => {
      this.#throttleTimer = null
      this.#enqueue()
    }, ms, false)
  }

  /** No read starts while the client leaves answers unread. */
  setPaused (isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#enqueue()
  }

  end (error: Error): void {
    this.#error = error
    this.#urgent?.end(error)
    for (const { reject } of this.#waiters.splice(0)) reject(error)
    this.#budget.schedule()
  }

  /** Returns the next waiting read's size; null if there is none, or it may not start yet. */
  nextBytes (): number | null {
    return this.#waiters[0] === undefined ? null : this.#admissible(this.#waiters[0].estimate)
  }

  startNext (bytes: number): void {
    this.#waiters.shift()?.resolve(this.#take(bytes))
    this.#enqueue()
  }

  #admissible (estimate: () => number): number | null {
    if (this.#isPaused || this.#throttleTimer !== null || this.#reads >= READS_MAX) return null
    const bytes = Math.min(READ_BYTES_MAX, estimate())
    return this.#reserved + bytes <= CLIENT_BYTES_MAX ? bytes : null
  }

  #take (bytes: number): number {
    this.#reads++
    this.#add(bytes)
    return bytes
  }

  #add (bytes: number): void {
    this.#reserved += bytes
    this.#group.reserved += bytes
    this.#budget.reserved += bytes
  }

  #enqueue (): void {
    if (this.#waiters.length > 0) {
      this.#group.waiting.add(this)
      this.#budget.waiting.add(this.#group)
    }
    this.#budget.schedule()
  }
}
