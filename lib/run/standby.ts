/** The duties of a machine while another one runs the program. */
import { programKeys, UTF8 } from '../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../base/env.ts'
import { sleep } from '../base/wait.ts'
import type { Kernel } from '../replicator/kernel/kernel.ts'
import { readCatalog } from './catalog.ts'
import type { Layout } from './declarations.ts'
import { Directories } from './directories.ts'
import type { Setup } from './eligibility.ts'
import { obstacleToFiles } from './files.ts'
import type { Log } from './log.ts'
import { SetupError } from './setup-error.ts'

/** The time between two checks of the command, and two searches for the cluster's new directories. */
const RESERVE_MS = 5000
/** Every so many searches check the whole disk, which can change without the cluster. */
const SEARCHES_PER_CHECK = 6

interface Search {
  readonly cwd: string
  readonly position: number | null
  /** The names in the catalog. */
  readonly names: string
  readonly isBlocked: boolean
}

/** Writes a standby's placeholders. They keep the plain program from beginning empty, and make a takeover quick. */
export class Reserver {
  readonly #log: Log
  readonly #kernel: Kernel
  /** Rejects if the working directory or the command is missing. */
  readonly #layoutNow: () => Promise<Layout>
  /** The last search. Null unless that has passed since the last term. */
  #seen: Search | null = null
  #running: Promise<unknown> = Promise.resolve()
  #isPaused = false

  constructor (kernel: Kernel, layoutNow: () => Promise<Layout>, log: Log) {
    this.#log = log
    this.#kernel = kernel
    this.#layoutNow = layoutNow
  }

  /** Rejects if the declarations, this machine's disk and the cluster disagree. Skips an unchanged catalog. */
  async reserve (): Promise<Setup> {
    const { db, currentPosition: position } = this.#kernel
    const last = this.#seen
    this.#seen = null
    const layout = await this.#layoutNow()
    const seen = last?.cwd === layout.cwd ? last : null
    if (seen?.position === position) {
      this.#seen = seen
      return { fault: null, isBlocked: seen.isBlocked }
    }
    const catalog = await readCatalog(db)
    const names = JSON.stringify([[...catalog?.declared ?? []], [...catalog?.directories.keys() ?? []]])
    const { isBlocked } = names === seen?.names ? seen : await Directories.reserve(db, layout, this.#log)
    // A pinned machine keeps the files that it could not commit, and no other is a standby.
    const isPinned = await db.get(programKeys.pin, UTF8) !== undefined
    const fault = isPinned || catalog === null ? null : await obstacleToFiles(catalog.files, layout)
    if (fault === null) this.#seen = { cwd: layout.cwd, position, names, isBlocked }
    return { fault, isBlocked }
  }

  /** Repeats `reserve()` until `ended` aborts. */
  async follow (onChecked: (setup: Setup) => void, onError: (error: Error) => void, ended: AbortSignal): Promise<void> {
    for (let count = 1; await sleep(realEnvironment, RESERVE_MS, ended).then(() => true, () => false); count++) {
      if (count % SEARCHES_PER_CHECK === 0) this.#seen = null
      if (this.#isPaused || this.#kernel.status !== 'ready') continue
      await (this.#running = this.reserve().then(onChecked, (error: Error) => {
        if (error instanceof SetupError) onChecked({ fault: error.message, isBlocked: false })
        else onError(error)
      }))
    }
  }

  /** Runs a term, which writes the placeholders itself. */
  async pausedFor<Result> (term: () => Promise<Result>): Promise<Result> {
    this.#isPaused = true
    try {
      await this.#running
      return await term()
    } finally {
      this.#isPaused = false
      this.#seen = null
    }
  }
}
