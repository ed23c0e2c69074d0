/** Measures the CPU time, written bytes and disk space of the processes of `scenarios/large.ts`. Needs Linux. */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { cpuMs } from '../compare/cpu.ts'
import { sum } from '../measure-load.ts'

interface Costs { cpuSeconds: number, writtenMegabytes: number }

const SAMPLE_MS = 2000
/** The light writer causes less than this in one sample, and a compaction more. */
const QUIET_MEGABYTES = 3

export class Meter {
  /** The directories of the running processes, by their ids. */
  readonly #running = new Map<number, string>()
  readonly #ended: Costs[] = []

  add (pid: number, location: string): void { this.#running.set(pid, location) }

  /** Call it just before the process is killed. */
  remove (pid: number): void {
    if (this.#running.delete(pid)) this.#ended.push(costsOf(pid))
  }

  /** `seconds` is the duration of `work`. The other costs include the compactions that follow it. */
  async measure (work: () => Promise<unknown>): Promise<Costs & { seconds: number, diskMegabytes: number }> {
    const [before, began] = [this.#total(), performance.now()]
    let diskMegabytes = 0
    const sample = (): void => { diskMegabytes = Math.max(diskMegabytes, ...[...this.#running.values()].map(megabytesIn)) }
    const timer = setInterval(sample, 5 * SAMPLE_MS)
    await work().finally(() => { clearInterval(timer) })
    const seconds = (performance.now() - began) / 1000
    sample()
    let [last, after] = [before, this.#total()]
    while (after.writtenMegabytes - last.writtenMegabytes > QUIET_MEGABYTES) {
      await delay(SAMPLE_MS)
      ;[last, after] = [after, this.#total()]
    }
    return { seconds, cpuSeconds: after.cpuSeconds - before.cpuSeconds, writtenMegabytes: after.writtenMegabytes - before.writtenMegabytes, diskMegabytes }
  }

  #total (): Costs {
    const all = [...this.#ended, ...[...this.#running.keys()].map(costsOf)]
    return { cpuSeconds: sum(all.map((one) => one.cpuSeconds)), writtenMegabytes: sum(all.map((one) => one.writtenMegabytes)) }
  }
}

function costsOf (pid: number): Costs {
  const written = /^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))![1]
  return { cpuSeconds: cpuMs(pid) / 1000, writtenMegabytes: Number(written) / 1e6 }
}

/** Counts hard links once. `du` fails if a table is deleted meanwhile, but still prints the total. */
function megabytesIn (location: string): number {
  return Number(spawnSync('du', ['-sk', location], { encoding: 'utf8' }).stdout.split('\t')[0]) * 1024 / 1e6
}
