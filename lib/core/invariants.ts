import { assert } from '../base/errors.ts'
import type { Parts } from './assembly.ts'

/**
 * Checks the core's own state after each step, in production too. A violation throws before the effects of that step
 * are carried out, so a bug stops this node and does not reach the disk or a peer.
 *
 * Each check takes constant time, and must hold whatever a peer sends: a bad message is refused where it arrives.
 */
export class Invariants {
  readonly #parts: Parts
  // The values after the previous step.
  #cuts = 0
  #committed = 0
  #visible = 0
  #cluster = ''
  #promised = 0

  constructor (parts: Parts) {
    this.#parts = parts
  }

  check (): void {
    this.#checkPositions()
    this.#checkRole()
  }

  #checkPositions (): void {
    const { log, applyScheduler } = this.#parts
    const { committed, durableEnd, cuts, end } = log
    const { applied, at, visible } = applyScheduler
    assert(log.base.position <= applied, 'only applied entries are truncated')
    assert(applied <= at && at <= committed && visible <= committed, 'only committed entries are applied or visible')
    assert(at <= durableEnd && visible <= durableEnd, 'only durable entries are applied or visible')
    assert(committed <= end && durableEnd <= end, 'committed and durable entries are in the log')
    // A snapshot transfer resets the positions, and counts as a cut.
    if (cuts === this.#cuts) {
      assert(committed >= this.#committed, 'the committed position never falls')
      assert(visible >= this.#visible, 'the visible position never falls')
    }
    this.#cuts = cuts
    this.#committed = committed
    this.#visible = visible
  }

  #checkRole (): void {
    const { role: { coordinator, participant }, viewState: { vow }, installer } = this.#parts
    // A node that follows the survivors into a recovered cluster takes over their epoch.
    assert(vow.epoch >= this.#promised || vow.cluster !== this.#cluster, 'the promised epoch never falls')
    this.#promised = vow.epoch
    this.#cluster = vow.cluster
    if (coordinator === null) return
    assert(participant === null, 'a coordinator follows no other node')
    assert(coordinator.view.epoch >= vow.epoch, 'a coordinator has promised no later epoch')
    assert(installer.complete, 'a coordinator has complete data')
  }
}
