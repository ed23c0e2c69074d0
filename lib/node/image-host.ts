import type { Environment } from '../base/env.ts'
import type { ReplicatorError } from '../base/errors.ts'
import type { Input } from '../core/model/effects.ts'
import type { MemberId } from '../core/model/entry.ts'
import type { Links } from '../net/links/links.ts'
import type { NodeInfo } from './node-info.ts'

/** A node, as its transfers of images need it. */
export interface ImageHost {
  readonly env: Environment
  readonly info: NodeInfo
  readonly links: Pick<Links, 'imageSession' | 'sendImage'>
  input (input: Input): void
  /** Keeps the log after a position for this holder; Infinity ends that. */
  pin (holder: object, position: number): void
  fail (error: ReplicatorError): void
}

/** The snapshot transfers of one node that send LevelDB's tables. See `spec/images.md`. */
export interface Images {
  readonly gives: boolean
  readonly takes: boolean
  /** Once the node has recovered: deletes what a crash has left of earlier transfers. */
  start (): void
  /** Carries out the effect `image`. */
  take (from: MemberId, applied: number): void
  /** Throws a WireError if the body is invalid. */
  onMessage (from: MemberId, start: number, body: Uint8Array): void
  /** Call it after each step of the core. */
  observe (): void
  /** Resolves when no transfer uses the store or has files any more. */
  end (): Promise<void>
}
