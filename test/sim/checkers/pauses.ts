import { LEASE_LEFT_MAX_MS, withDrift } from '../../../lib/core/members/leases.ts'
import type { SimCluster } from '../../../lib/tools/sim/index.ts'

/** A machine, or a client. */
interface Writer {
  readonly name: string
  readonly db: { put (key: string, value: string): Promise<void> }
}

/** The longest write pause that so many failing members may cause. See `spec/protocol.md`, "The failure detector". */
export function pauseBound (failing: number, failureTimeoutMs: number): number {
  return failing * (2 * Math.max(1000, failureTimeoutMs) + withDrift(LEASE_LEFT_MAX_MS))
}

/**
 * A client on each of these machines writes, waits for the acknowledgement, and writes again `thinkMs` later. Returns a
 * function that stops them, and gives the longest time that any of them has waited. A rejected write is retried.
 */
export function keepWriting ({ world }: SimCluster, machines: readonly Writer[], thinkMs: number): () => number {
  const waitingSince = new Map<Writer, number>()
  let longest = 0
  let isOver = false
  const write = (machine: Writer): void => {
    if (isOver) return
    const since = waitingSince.get(machine) ?? world.now
    const again = (): void => { world.schedule(thinkMs, 'the next write', () => { write(machine) }) }
    waitingSince.set(machine, since)
    machine.db.put(machine.name, String(world.now)).then(() => {
      longest = Math.max(longest, world.now - since)
      waitingSince.delete(machine)
      again()
    }, again)
  }
  for (const machine of machines) write(machine)
  return () => {
    isOver = true
    return Math.max(longest, ...[...waitingSince.values()].map(since => world.now - since))
  }
}
