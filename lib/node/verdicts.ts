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
  /** This node cannot go on. */
  fail (error: ReplicatorError): void
  /** Another node has seen more of this one than it knows itself. */
  onStale (): void
  onAutopilot (effect: AutopilotEffect): void
}

/**
 * Handles what the cluster says of this node: that it has no place there, or holds what it should not. Most of it ends
 * the node.
 */
export class VerdictHandler {
  readonly #host: VerdictHost
  readonly #settings: Settings
  readonly #onError: (error: ReplicatorError) => void
  /** The last one that was told. */
  #lastConflict = ''

  /** `onError`: something that a person has to decide. */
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
          // With autopilot, a joiner goes on asking until its place is free.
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
