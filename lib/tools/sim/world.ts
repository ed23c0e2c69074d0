import { simulations } from '../../base/env.ts'
import { withDefaults } from '../../base/options.ts'
import { Random } from './random.ts'

interface Event {
  readonly at: number
  /** Events at the same time happen in the order in which they were scheduled. */
  readonly order: number
  readonly label: string
  readonly run: () => void
  /** For how long from now the event would have nothing to do, and so may be postponed. */
  readonly idleMs?: (() => number) | undefined
}

/** The bounds for one skip of idle time. The upper one ensures that `run()` still calls `done()` regularly. */
const SKIP_MIN_MS = 500
const SKIP_MAX_MS = 61_000
/** A skip ends this long before the next event, so that the nodes have renewed their leases by then. */
const WAKE_MS = 100

/**
 * Virtual time and everything that happens in it. One event runs at a time, with all promises that it settles; nothing
 * else moves time. The same seed gives the same run.
 */
export class World {
  readonly random: Random
  /** Receives each transcript line. Leave it null for speed. */
  onLine: ((line: string) => void) | null = null

  readonly #skipsIdleTime: boolean
  readonly #heap: Event[] = []
  #now = 0
  #orders = 0
  #stamps = 0
  #events = 0
  #hash = 0x811c9dc5

  constructor (seed: number, options: { skipIdleTime?: boolean | undefined } = {}) {
    this.#skipsIdleTime = withDefaults({ skipIdleTime: false }, options as object).skipIdleTime
    this.random = new Random(seed)
  }

  /** Virtual milliseconds since the beginning. */
  get now (): number {
    return this.#now
  }

  /** How many events have happened. */
  get events (): number {
    return this.#events
  }

  /** A hash of everything that has happened: equal for equal runs. */
  get traceHash (): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0')
  }

  /** Returns the next logical timestamp, for ordering a recorded history. */
  stamp (): number {
    return ++this.#stamps
  }

  /** Calls `run` after `delayMs` of virtual time. With `skipIdleTime`, it may be postponed by up to `idleMs()`. */
  schedule (delayMs: number, label: string, run: () => void, idleMs?: () => number): void {
    this.#push({ at: this.#now + Math.max(0, delayMs), order: ++this.#orders, label, run, idleMs })
  }

  /** Adds a line to the transcript. */
  say (line: string): void {
    this.#mix(line)
    if (this.onLine !== null) this.onLine(`${this.#now.toFixed(3).padStart(12)}  ${line}`)
  }

  /** Runs events until `done()` or until `untilMs` of virtual time. Returns whether it is done. */
  async run (done: () => boolean, untilMs: number): Promise<boolean> {
    simulations.running++
    try {
      return await this.#run(done, untilMs)
    } finally {
      simulations.running--
    }
  }

  async #run (done: () => boolean, untilMs: number): Promise<boolean> {
    // Let earlier calls schedule their events.
    await drainMicrotasks()
    for (;;) {
      if (done()) return true
      if (this.#skipsIdleTime) this.#postponeIdle(untilMs)
      const next = this.#heap[0]
      if (next === undefined || next.at > untilMs) {
        this.#now = Math.max(this.#now, untilMs)
        return false
      }
      this.#pop()
      this.#now = next.at
      this.#events++
      this.#hash = Math.imul(this.#hash ^ Math.floor(next.at * 1024) ^ next.label.length, 0x01000193)
      next.run()
      // Run all promise callbacks before the next event.
      await drainMicrotasks()
    }
  }

  /**
   * If only idle events are due for a while, moves them to shortly before the end of that time. This looks like a
   * simultaneous pause of all processes, which the failure model allows. A postponed event is not idle, so it runs
   * before the next skip.
   */
  #postponeIdle (untilMs: number): void {
    const heap = this.#heap
    const first = heap[0]
    if (first?.idleMs === undefined) return
    let end = Math.min(untilMs, this.#now + SKIP_MAX_MS)
    for (const { at, idleMs } of heap) {
      if (at < end) end = Math.min(end, Math.max(at, this.#now + (idleMs?.() ?? 0)))
    }
    if (end - first.at < SKIP_MIN_MS) return
    const at = end - WAKE_MS
    for (let next: Event | undefined = first; next !== undefined && next.at < at; next = heap[0]) {
      this.#pop()
      this.#push({ ...next, at, idleMs: undefined })
    }
  }

  #mix (text: string): void {
    let hash = this.#hash ^ Math.floor(this.#now * 1024)
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
    this.#hash = hash
  }

  #push (event: Event): void {
    const heap = this.#heap
    let i = heap.push(event) - 1
    while (i > 0) {
      const parent = (i - 1) >> 1
      if (!before(event, heap[parent] as Event)) break
      heap[i] = heap[parent] as Event
      i = parent
    }
    heap[i] = event
  }

  #pop (): void {
    const heap = this.#heap
    const last = heap.pop() as Event
    if (heap.length === 0) return
    let i = 0
    for (;;) {
      let child = 2 * i + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && before(heap[child + 1] as Event, heap[child] as Event)) child++
      if (before(last, heap[child] as Event)) break
      heap[i] = heap[child] as Event
      i = child
    }
    heap[i] = last
  }
}

function before (a: Event, b: Event): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order)
}

/** Immediates are scheduled in batches, because scheduling them singly costs a system call each. */
const IMMEDIATES_PER_BATCH = 64
const onTurn: typeof setImmediate | typeof setTimeout = typeof setImmediate === 'function' ? setImmediate : setTimeout

let waiting: Array<() => void> = []
let turnsLeft = 0

/** Waits for the next immediate, before which the microtask and tick queues are emptied. */
function drainMicrotasks (): Promise<void> {
  return new Promise(resolve => {
    waiting.push(resolve)
    if (turnsLeft > 0) return
    turnsLeft = IMMEDIATES_PER_BATCH
    for (let i = 0; i < IMMEDIATES_PER_BATCH; i++) onTurn(turn)
  })
}

function turn (): void {
  turnsLeft--
  const resolves = waiting
  waiting = []
  for (const resolve of resolves) resolve()
}
