// Kept out of `Kernel`, so that pages need not bundle it.
import type { ByteRange } from '../../store/keys.ts'
import { rangeFilter } from '../../store/keys.ts'
import type { Runner } from '../runner.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'

/**
 * Tells whether a member's visible state is current, for an add-on that reads it by `getSync()` or snapshots, or keeps
 * a copy. A readable member's log has every acknowledged write: see "Reads" in `spec/protocol.md`.
 */
export class Currency {
  readonly #runner: Runner
  readonly #env: KernelParts['internals']['env']

  /** `db` is the replicated database. */
  constructor (db: object) {
    const { runner, internals } = kernelParts.get(db) as KernelParts
    this.#runner = runner
    this.#env = internals.env
  }

  /** Whether the visible state certainly has every acknowledged write of these keys, or of this range. */
  isCurrent (keys: readonly Uint8Array[] | ByteRange): boolean {
    const { core, info } = this.#runner.node
    if (core === null || !info.readable) return false
    if (core.visible >= core.end) return true
    const last = Array.isArray(keys) ? core.pending.positionOf(keys) : core.positionOfRange(rangeFilter(keys as object))
    return last <= core.visible
  }

  /**
   * Returns true if the visible state is current, and stays so for `ms` unless `revoke` is called. The node calls that
   * before it sends any message that could let a write be acknowledged. A later lease replaces this one. `ms` must be
   * less than the second after which an expired key is hidden.
   */
  lease (ms: number, revoke: () => void): boolean {
    const [{ core, info }, env] = [this.#runner.node, this.#env]
    if (core === null || core.visible < core.end) return false
    const [{ end, cuts }, until] = [core, env.now() + ms]
    const holds = (): boolean => {
      const [now, wall, { disk }] = [env.now(), env.wall(), info]
      const leftMs = Math.max(0, until - now)
      const isExpiring = disk?.hasExpiringKeys === true && core.clock.estimateAge(now, wall) >= disk.earliestDeadline
      return core.end === end && core.cuts === cuts && !isExpiring &&
        core.readable(now, wall) && core.readable(now + leftMs, wall + leftMs)
    }
    if (!holds()) return false
    info.onStep = () => {
      if (holds()) return
      info.onStep = undefined
      revoke()
    }
    return true
  }
}
