import { LatencyCounter } from '../base/latency.ts'
import type { Core } from '../core/core.ts'
import type { Group } from '../core/model/entry.ts'
import type { Message } from '../core/model/messages.ts'

/** A write that is not in the log after this long was a duplicate, or was refused. */
const FORGET_MS = 60_000

/** Measures the writes of observers on the coordinator, from their arrival to their commit. */
export class ObserverWriteLatency {
  readonly counter = new LatencyCounter()
  /** By origin, the SUBMITs whose writes are not all in the log, oldest first. `last`: the number of the last write. */
  readonly #submitted = new Map<number, Array<{ last: number, since: number }>>()
  /** The uncommitted writes, in log order. */
  #logged: Array<{ position: number, since: number }> = []

  onSubmit ({ origin, first, writes }: Message & { type: 'submit' }, now: number): void {
    const submits = this.#submitted.get(origin) ?? []
    const last = first + writes.length - 1
    if (last > (submits.at(-1)?.last ?? -1)) submits.push({ last, since: now })
    this.#submitted.set(origin, submits)
  }

  onAppend (groups: readonly Group[]): void {
    if (this.#submitted.size === 0) return
    for (const { first, entries } of groups) {
      for (const [i, entry] of entries.entries()) {
        if (entry.kind !== 'write') continue
        const submits = this.#submitted.get(entry.origin) ?? []
        while (submits[0] !== undefined && submits[0].last < entry.number) submits.shift()
        if (submits[0] !== undefined) this.#logged.push({ position: first + i, since: submits[0].since })
      }
    }
  }

  observe ({ leads, committed }: Core, now: number): void {
    if (!leads) {
      // Another coordinator may give these positions to other writes.
      if (this.#submitted.size > 0) this.#submitted.clear()
      if (this.#logged.length > 0) this.#logged = []
    }
    let done = 0
    for (const { position, since } of this.#logged) {
      if (position > committed) break
      this.counter.add(now - since)
      done++
    }
    if (done > 0) this.#logged.splice(0, done)
  }

  onTick (now: number): void {
    for (const [origin, submits] of this.#submitted) {
      if (now - (submits.at(-1)?.since ?? -Infinity) > FORGET_MS) this.#submitted.delete(origin)
    }
  }
}
