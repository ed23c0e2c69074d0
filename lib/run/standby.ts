/** The duties of a machine while another one runs the program. */
import { realEnvironment } from '../base/env.ts'
import { sleep } from '../base/wait.ts'
import type { Kernel } from '../replicator/kernel/kernel.ts'
import { readCatalog } from './catalog.ts'
import type { Layout } from './declarations.ts'
import { Directories } from './directories.ts'
import type { Log } from './log.ts'
import { SetupError } from './setup-error.ts'

/** The time between two searches for the cluster's new directories. */
const RESERVE_MS = 5000
/** Every so many searches check the whole disk, which can change without the cluster. */
const SEARCHES_PER_CHECK = 6

/** Writes a standby's placeholders. They keep the plain program from beginning empty, and make a takeover quick. */
export class Reserver {
  readonly #log: Log
  readonly #kernel: Kernel
  readonly #layoutNow: () => Promise<Layout>
  /** The log position and the catalog's names at the last search. Null unless that has passed since the last term. */
  #seen: { position: number | null, names: string } | null = null
  #running: Promise<unknown> = Promise.resolve()
  #isPaused = false

  constructor (kernel: Kernel, layoutNow: () => Promise<Layout>, log: Log) {
    this.#log = log
    this.#kernel = kernel
    this.#layoutNow = layoutNow
  }

  /** Rejects if the declarations, this machine's disk and the cluster disagree. Skips an unchanged catalog. */
  async reserve (): Promise<void> {
    const { db, currentPosition: position } = this.#kernel
    const [catalog, seen] = [await readCatalog(db), this.#seen]
    const names = JSON.stringify([[...catalog?.declared ?? []], [...catalog?.directories.keys() ?? []]])
    this.#seen = null
    if (names !== seen?.names) await Directories.reserve(db, await this.#layoutNow(), this.#log)
    this.#seen = { position, names }
  }

  /** Repeats `reserve()` after writes, until `ended` aborts. `onChecked` learns why no term could begin, if so. */
  async follow (
    onChecked: (fault: string | null) => void, onError: (error: Error) => void, ended: AbortSignal
  ): Promise<void> {
    for (let count = 1; await sleep(realEnvironment, RESERVE_MS, ended).then(() => true, () => false); count++) {
      if (count % SEARCHES_PER_CHECK === 0) this.#seen = null
      const { status, currentPosition } = this.#kernel
      if (this.#isPaused || status !== 'ready' || currentPosition === this.#seen?.position) continue
      await (this.#running = this.reserve().then(() => { onChecked(null) }, (error: Error) => {
        if (error instanceof SetupError) onChecked(error.message)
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
