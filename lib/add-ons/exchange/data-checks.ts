import type { KeyRange } from '../../core/model/read-set.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { HIDDEN } from '../../store/keys.ts'
import { expiryStart } from '../../store/layout.ts'
import type { Vector } from './model/vector.ts'
import type { Scope } from './scope.ts'

/** Deltas within this interval hold fresh writes, so they share one check of the table files. */
const RECENT_MS = 1000

/** Ends a step that would begin a rescan. The step is repeated after `DataChecks.beforeRescan()`. */
export class UncheckedError extends Error {}

/**
 * Keeps corrupt local data from reaching other sites. Without these checks, a rescan would mistake corruption for a
 * local write.
 */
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

  /** Verifies the store. Call it between steps, because a running step's snapshot would miss repairs. */
  beforeRescan (): Promise<void> {
    this.#verifying ??= this.#verify().finally(() => { this.#verifying = null })
    return this.#verifying
  }

  /** Checks the table files that hold the values to be exported. */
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

  /** Verifies the user's keys, their expiry records, and the exchange's own records. */
  async #verify (): Promise<void> {
    const { range, keys } = this.#scope
    for (const each of [range, [expiryStart, HIDDEN], keys.state] as const) {
      await this.#kernel.verify(each, this.#signal)
    }
    this.mayRescan = true
  }
}
