import type { Message } from '../core/model/messages.ts'

/** A step in the transfer of an image. Only servers decode its body: see `spec/images.md`. The core never sees it. */
export interface ImageMessage {
  readonly type: 'image'
  readonly body: Uint8Array
}

export const IMAGE_VERSION = 4

/**
 * Announces at the start of a session that this node serves images. It is a DIGEST at a position that no log reaches,
 * which older releases ignore. An IMAGE would end their session.
 */
export const imageNotice = { type: 'digest', position: Number.MAX_SAFE_INTEGER - 1, digest: '' } satisfies Message
