// Kept out of `Kernel`, so that pages need not bundle it.
import { backgroundTimers, sleep } from '../../base/wait.ts'
import { isLogTooLong, ROOM_CHECK_MS } from '../../node/log-bounds.ts'
import type { Node } from '../../node/node.ts'
import { SPARE_BYTES } from '../../store/leveldb/image-files.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'

interface Held {
  readonly node: Node
  position: number
  copyBytes: number
}

/**
 * Prevents truncation of the log entries written after a snapshot began. The hold is not persisted, and ends when the
 * node stops, the log grows too long, or disk space runs low. It does nothing without a directory, where the log may be
 * in memory.
 */
export class LogHold {
  readonly #parts: KernelParts
  #held: Held | null = null

  constructor (db: object) {
    this.#parts = kernelParts.get(db) as KernelParts
  }

  get isHeld (): boolean { return this.#held !== null }

  /** Retains the log after `position`. `copyBytes` is the size that the snapshot has reached so far. */
  keep (position: number, copyBytes: number): void {
    const { node } = this.#parts.runner
    const isPossible = node.directory !== null && !node.stopped && (node.core?.base.position ?? Infinity) <= position
    if (!isPossible || this.#held?.node !== node) this.release()
    if (!isPossible) return
    if (this.#held === null) void this.#watch(this.#held = { node, position, copyBytes })
    else Object.assign(this.#held, { position, copyBytes })
    node.pin(this, position)
  }

  /** Releases the log up to `position`. */
  advance (position: number): void {
    if (this.#held !== null && position > this.#held.position) this.keep(position, this.#held.copyBytes)
  }

  release (): void {
    const held = this.#held
    this.#held = null
    held?.node.pin(this, Infinity)
  }

  async #watch (held: Held): Promise<void> {
    const { settings, internals: { env } } = this.#parts
    const { node } = held
    for (;;) {
      await sleep(backgroundTimers(env), ROOM_CHECK_MS)
      if (this.#held !== held) return
      if (node.stopped || node.core === null || isLogTooLong(node.core, settings, held.copyBytes)) break
      if ((await node.directory?.room?.free() ?? Infinity) < SPARE_BYTES) break
    }
    if (this.#held === held) this.release()
  }
}
