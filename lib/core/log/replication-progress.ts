import type { MemberId } from '../model/entry.ts'
import type { View } from '../model/view.ts'
import { isLive } from '../model/view.ts'

/** Up to where each member is known to have the log, or its effects on the data. Only shown to people. */
export class ReplicationProgress {
  /** Of those that were live in an earlier view. */
  #held = new Map<MemberId, number>()
  #view: View | null = null
  #committed = 0

  /** All live members of this view have everything up to here. */
  onCommit (position: number, view: View): void {
    if (view !== this.#view) this.#held = new Map(view.members.map(id => [id, this.heldBy(id)]))
    this.#view = view
    this.#committed = position
  }

  heldBy (member: MemberId): number {
    return this.#view !== null && isLive(this.#view, member) ? this.#committed : this.#held.get(member) ?? 0
  }
}
