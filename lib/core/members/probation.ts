import type { MemberId } from '../model/entry.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/** An excluded member is admitted again after this at the earliest; doubles each time, up to the second number. */
const PROBATION_MS = 250
const PROBATION_MAX_MS = 16_000
const PROBATION_MEMORY_MS = 60_000

/** Members that were excluded: when they may be live again, and how long they had to wait. */
export class Probation {
  readonly #members = new Map<MemberId, { readonly until: number, readonly ms: number }>()
  readonly #unsteady = new Set<MemberId>()

  /** This node has learned of a newer view. */
  onLearned (before: View | null, view: View, awake: number): void {
    this.#unsteady.clear()
    for (const { id } of before?.live ?? []) if (!isLive(view, id)) this.onExcluded(id, awake)
  }

  /** A proposal to admit it has failed because it went away. */
  onLeft (id: MemberId, awake: number): void {
    this.#unsteady.add(id)
    this.onExcluded(id, awake)
  }

  /** `isAnswered`: all that were asked have promised, and that was not enough. So everybody may be needed. */
  onFailed (isAnswered: boolean): void {
    if (isAnswered) this.#unsteady.clear()
  }

  /** It has let a proposal down since the newest view: one that does without it must not wait for it, too. */
  isUnsteady (id: MemberId): boolean {
    return this.#unsteady.has(id)
  }

  onExcluded (id: MemberId, awake: number): void {
    const last = this.#members.get(id)
    const ms =
      last === undefined || awake - last.until > PROBATION_MEMORY_MS
        ? PROBATION_MS
        : Math.min(2 * last.ms, PROBATION_MAX_MS)
    this.#members.set(id, { ms, until: awake + ms })
  }

  forgive (id: MemberId): void {
    this.#members.delete(id)
  }

  isOver (id: MemberId, awake: number): boolean {
    return awake >= (this.#members.get(id)?.until ?? 0)
  }
}
