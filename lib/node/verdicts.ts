import type { Core } from '../core/core.ts'
import type { AutopilotEffect } from '../core/model/autopilot.ts'
import type { Effect } from '../core/model/effects.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Settings } from '../config/options.ts'
import { damageRemedy, snapshotRemedy } from '../store/store-error.ts'
import type { MemberChanges } from './member-changes.ts'
import { founderConflictError, deniedError, incompatibleError, removedError } from './member-changes.ts'
import { allowsMissingFounders } from './core-config.ts'

export type NodeVerdict = Effect & { type: 'autopilot' | 'diverged' | 'conflict' | 'denied' | 'removed' | 'refused' }

interface VerdictHost {
  readonly core: Core | null
  readonly changes: MemberChanges
  fail (error: ReplicatorError): void
  onStale (): void
  onAutopilot (effect: AutopilotEffect): void
}

/**
 * Handles the effects that concern this node's membership, such as removal, a denied join or diverged data. Most stop
 * the node.
 */
export class VerdictHandler {
  readonly #host: VerdictHost
  readonly #settings: Settings
  readonly #onError: (error: ReplicatorError) => void
  #lastConflict = ''

  /** `onError` reports conflicts between founders, which an operator must resolve. */
  constructor (host: VerdictHost, settings: Settings, onError: (error: ReplicatorError) => void) {
    this.#host = host
    this.#settings = settings
    this.#onError = onError
  }

  handle (verdict: NodeVerdict): void {
    switch (verdict.type) {
      case 'autopilot':
        this.#host.onAutopilot(verdict)
        break
      case 'diverged':
        this.#host.fail(
          new ReplicatorError(
            codes.diverged,
            `The data of this node differ from those of ${verdict.peer} at position ${verdict.position}, ` +
              `so it has stopped. ${snapshotRemedy}. ` +
              `Otherwise compare digest() on the other members, and go on only if these agree. ${damageRemedy}`
          )
        )
        break
      case 'conflict':
        if (this.#lastConflict === verdict.why) break
        this.#lastConflict = verdict.why
        this.#onError(founderConflictError(verdict.of, verdict.why))
        break
      case 'denied':
        if (verdict.why === 'stale') this.#host.onStale()
        // A member ignores the denial of a removal that no caller waits for any more.
        else if (!this.#host.changes.onDenied(verdict.id, verdict.why) && this.#host.core?.joining != null) {
          // With autopilot, a joining node retries until it is admitted.
          if (this.#settings.autopilot === null) this.#host.fail(deniedError(verdict.why))
        }
        break
      case 'removed':
        if (!this.#host.changes.onRemoved() && this.#host.core?.autopilot?.isClosing !== true) {
          this.#host.fail(removedError())
        }
        break
      case 'refused': {
        const { role, autopilot } = this.#settings
        this.#host.fail(incompatibleError(verdict.why, role, allowsMissingFounders(this.#settings), autopilot !== null))
      }
    }
  }
}
