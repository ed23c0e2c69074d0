import type { Environment } from '../base/env.ts'
import type { ReplicatorError } from '../base/errors.ts'
import type { Input } from '../core/model/effects.ts'
import type { MemberId } from '../core/model/entry.ts'
import type { Links } from '../net/links/links.ts'
import type { NodeInfo } from './node-info.ts'

export interface ImageHost {
  readonly env: Environment
  readonly info: NodeInfo
  readonly links: Pick<Links, 'imageSession' | 'sendImage'>
  input (input: Input): void
  /** Retains the log after `position` for this holder; Infinity releases it. */
  pin (holder: object, position: number): void
  fail (error: ReplicatorError): void
}

/** Sends and receives images: snapshot transfers of LevelDB's table files. See `spec/images.md`. */
export interface Images {
  /** Whether this node sends images. `takes` is whether it receives them. */
  readonly gives: boolean
  readonly takes: boolean
  /** Deletes the leftover files of earlier transfers. Call it after recovery. */
  start (): void
  /** Carries out the effect `image`. */
  take (from: MemberId, applied: number): void
  /** Throws a WireError if the body is invalid. */
  onMessage (from: MemberId, start: number, body: Uint8Array): void
  /** Wakes the waiting transfers. Call it after each core step. */
  observe (): void
  /** Resolves when no transfer uses the store or has files any more. */
  end (): Promise<void>
}
