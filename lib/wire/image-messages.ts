import type { Message } from '../core/model/messages.ts'

/** A step in the transfer of an image. Only servers decode its body: see `spec/images.md`. The core never sees it. */
export interface ImageMessage {
  readonly type: 'image'
  readonly body: Uint8Array
}

export const IMAGE_VERSION = 4

/**
 * Begins a session of a node that gives images. No log reaches this position, so releases without images ignore it,
 * while an IMAGE would end their session.
 */
export const imageNotice = { type: 'digest', position: Number.MAX_SAFE_INTEGER - 1, digest: '' } satisfies Message
