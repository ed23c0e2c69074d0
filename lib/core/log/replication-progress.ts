import type { MemberId } from '../model/entry.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/** The log position that each member is known to hold. For display only. */
export class ReplicationProgress {
  /** The members' positions when the current view began. */
  #held = new Map<MemberId, number>()
  #view: View | null = null
  #committed = 0

  /** Records that all live members of `view` hold `position`. */
  onCommit (position: number, view: View): void {
    if (view !== this.#view) this.#held = new Map(view.members.map(id => [id, this.heldBy(id)]))
    this.#view = view
    this.#committed = position
  }

  heldBy (member: MemberId): number {
    return this.#view !== null && isLive(this.#view, member) ? this.#committed : this.#held.get(member) ?? 0
  }
}
