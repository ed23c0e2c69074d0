import type { KeyRange } from '../../core/model/read-set.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { HIDDEN } from '../../store/keys.ts'
import { expiryStart } from '../../store/layout.ts'
import type { Vector } from './model/vector.ts'
import type { Scope } from './scope.ts'

/** Deltas that follow each other this closely hold fresh writes, and share one table check. */
const RECENT_MS = 1000

/** Ends a step that would begin a rescan. The step is repeated after `DataChecks.beforeRescan()`. */
export class UncheckedError extends Error {}

/** Keeps a damaged store's data from reaching other sites. A rescan would take the damage for a local write. */
export class DataChecks {
  /** True from `beforeRescan()` until that rescan has ended. */
  mayRescan = false
  readonly #kernel: Kernel
  readonly #scope: Scope
  readonly #signal: AbortSignal
  #verifying: Promise<void> | null = null
  #checkingAll: Promise<void> | null = null
  #checkedAt = -Infinity

  constructor (kernel: Kernel, scope: Scope, signal: AbortSignal) {
    this.#kernel = kernel
    this.#scope = scope
    this.#signal = signal
  }

  /** Call it between steps: it may repair the store, which an earlier snapshot would not show. */
  beforeRescan (): Promise<void> {
    this.#verifying ??= this.#verify().finally(() => { this.#verifying = null })
    return this.#verifying
  }

  /** Checks the tables that hold the values which a site with `since` lacks. */
  async beforeExport (since: Vector, vector: Vector): Promise<void> {
    const { keys, env } = this.#scope
    if (since.size === 0) {
      this.#checkingAll ??= this.#kernel.checkTables([keys.state], this.#signal).finally(() => {
        this.#checkingAll = null
      })
      return await this.#checkingAll
    }
    if (env.now() - this.#checkedAt < RECENT_MS) return
    const ranges = [...vector].flatMap(([writer, counter]): KeyRange[] => {
      const known = since.get(writer) ?? 0
      return counter > known ? [[keys.value({ writer, counter: known + 1 }), keys.value({ writer, counter })]] : []
    })
    await this.#kernel.checkTables(ranges, this.#signal)
    this.#checkedAt = env.now()
  }

  /** The keys, their expiry records, and the rows with which a rescan compares them. */
  async #verify (): Promise<void> {
    const { range, keys } = this.#scope
    for (const each of [range, [expiryStart, HIDDEN], keys.state] as const) {
      await this.#kernel.verify(each, this.#signal)
    }
    this.mayRescan = true
  }
}
