import type { AsideKind, AutopilotState, Volume } from '../../replicator/autopilot/volume.ts'
import { sleep } from '../../base/wait.ts'
import type { SimDisk } from './disk.ts'
import type { SimProcess } from './process.ts'

/** Each step takes this long, so that a process can die between two. */
const STEP_MS = 5

/** Autopilot's files on a simulated disk. Each step is atomic and durable. */
export class SimVolume implements Volume {
  readonly #disk: SimDisk
  readonly #process: SimProcess

  constructor (disk: SimDisk, process: SimProcess) {
    this.#disk = disk
    this.#process = process
  }

  async lock (): Promise<void> {}

  async unlock (): Promise<void> {}

  async readState (): Promise<AutopilotState | null> { return this.#disk.autopilot.state ?? null }

  async writeState (state: AutopilotState | null): Promise<void> {
    await sleep(this.#process, STEP_MS)
    this.#disk.autopilot = { ...this.#disk.autopilot, state }
  }

  async interrupted (): Promise<AsideKind | null> { return this.#disk.autopilot.moving ?? null }

  async setAside (kind: AsideKind, onBegun: () => Promise<void>): Promise<string> {
    const disk = this.#disk
    disk.autopilot = { ...disk.autopilot, moving: kind }
    await onBegun()
    await sleep(this.#process, STEP_MS)
    const { store, files, autopilot } = disk.image()
    disk.replace({ store: [], files: [], autopilot: { ...autopilot, moving: null, [kind]: { store, files } } })
    await sleep(this.#process, STEP_MS)
    return `autopilot/${kind}`
  }
}
