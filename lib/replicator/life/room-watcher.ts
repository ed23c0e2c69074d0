import type { Environment } from '../../base/env.ts'
import type { DiskRoom } from '../../store/files.ts'

/** The exponential backoff between restarts, if the disk keeps filling up. */
const DELAY_MS = { first: 500, max: 60_000 }
/** The backoff resets if the disk does not fill up for this long after a restart. */
const STABLE_MS = 60_000
/** Free space below this counts as low. If it then grows by half this amount, the node restarts without backoff. */
const LOW_SPACE_BYTES = 16 * 1024 * 1024

/** Decides when a node that has found its disk full starts again. See `spec/storage.md`, "A full disk". */
export class RoomWatcher {
  readonly #env: Environment
  /** Gives access to the disk's free space; undefined for a store without a directory. */
  readonly #room: () => DiskRoom | undefined
  #delayMs = 0
  #fullAt = 0
  #restartedAt = -Infinity
  /** The least free space that was seen since `onFull()`. */
  #lowest = Infinity

  constructor (env: Environment, room: () => DiskRoom | undefined) {
    this.#env = env
    this.#room = room
  }

  /** Records a full disk. `waitsLong` selects the longest backoff, which only new space cuts short. */
  onFull (waitsLong = false): void {
    this.#fullAt = this.#env.now()
    this.#lowest = Infinity
    const hasLasted = this.#fullAt - this.#restartedAt >= STABLE_MS
    const delayMs = hasLasted ? 0 : Math.max(DELAY_MS.first, 2 * this.#delayMs)
    this.#delayMs = waitsLong ? DELAY_MS.max : Math.min(DELAY_MS.max, delayMs)
  }

  /** Whether the node should restart now: the disk accepts writes, and the backoff has passed or space was freed. */
  async hasRoom (): Promise<boolean> {
    const room = this.#room()
    const free = await room?.free() ?? Infinity
    this.#lowest = Math.min(this.#lowest, free)
    const hasGrown = this.#lowest < LOW_SPACE_BYTES && free >= this.#lowest + LOW_SPACE_BYTES / 2
    if (!hasGrown && this.#env.now() < this.#fullAt + this.#delayMs) return false
    if (await room?.takesWrites() === false) return false
    if (hasGrown) this.#delayMs = 0
    this.#restartedAt = this.#env.now()
    return true
  }
}
