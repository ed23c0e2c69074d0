/** The CPU time of other processes, as Linux accounts it: in nanoseconds, for each thread. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { sum } from '../measure-load.ts'

export const hasCpuTimes = existsSync('/proc/self/schedstat')

/** Returns a function that tells which share of a core each process has used since. Empty without `hasCpuTimes`. */
export function watchCpu (pids: readonly number[]): () => Map<number, number> {
  const before = hasCpuTimes ? pids.map((pid) => ({ pid, ms: cpuMs(pid), at: performance.now() })) : []
  return () => new Map(before.map(({ pid, ms, at }) => [pid, (cpuMs(pid) - ms) / (performance.now() - at)]))
}

export function cpuMs (pid: number): number {
  return sum(readdirSync(`/proc/${pid}/task`).map((thread) => parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1')))) / 1e6
}

const lookMs = 50
const busyShare = 0.2
const patienceMs = 3000

/** Waits until none of these is busy, as with a compaction or a garbage collection after its round. Resolves with false if it gave up. */
export async function untilQuiet (pids: readonly number[]): Promise<boolean> {
  for (const end = performance.now() + patienceMs; performance.now() < end;) {
    const used = watchCpu(pids)
    await delay(lookMs)
    if ([...used().values()].every((share) => share < busyShare)) return true
  }
  return false
}
