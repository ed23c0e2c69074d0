import { codes, ReplicatorError } from '../../base/errors.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { NativeSnapshot } from './native-store.ts'

/**
 * The longest value of a split key that a snapshot keeps in memory, since it can have any number of them. Of longer
 * ones, it keeps a checksum.
 */
const VALUE_BYTES_MAX = 16 * 1024

/**
 * A split key's correct state in one snapshot: its value, or the checksum of a long value, which iterators still find.
 * `'unknown'` means that compactions have dropped the versions needed to decide.
 */
export type Answer = { readonly value: Uint8Array } | { readonly checksum: number } | 'absent' | 'unknown'

export function answerOf (value: Uint8Array | undefined): Answer {
  if (value === undefined) return 'absent'
  return value.length > VALUE_BYTES_MAX ? { checksum: crc32c(value) } : { value }
}

export function unanswerableError (): ReplicatorError {
  return new ReplicatorError(
    codes.incomplete,
    'A compaction of LevelDB has mixed up the versions of this key, so this snapshot cannot answer for it. ' +
      'Read it from a new snapshot, or without one'
  )
}

/**
 * An open snapshot, with the correct values of its split keys. It needs those because rewriting a key fixes only later
 * snapshots.
 */
export class SnapshotView {
  readonly snapshot: NativeSnapshot
  /** False if the snapshot was taken before the store had been checked, so that any `get()` may be wrong. */
  readonly isChecked: boolean
  /** The correct values of split keys, by `idOf(key)`. */
  answers: Map<string, Answer> | null = null
  readonly #close: () => void
  #refs = 1
  #onClosed: (() => void) | null = null

  /** Starts with one reference. `close` is called when the last is released. */
  constructor (snapshot: NativeSnapshot, isChecked: boolean, close: () => void) {
    this.snapshot = snapshot
    this.isChecked = isChecked
    this.#close = close
  }

  /** Records a split key's correct state in this snapshot, unless one is recorded already. */
  setAnswer (id: string, answer: Answer): void {
    this.answers ??= new Map()
    if (!this.answers.has(id)) this.answers.set(id, answer)
  }

  retain (): this {
    this.#refs++
    return this
  }

  release (): void {
    if (--this.#refs > 0) return
    this.#close()
    this.#onClosed?.()
  }

  /** Releases the creator's reference, and waits until the snapshot is closed. */
  close (): Promise<void> {
    return new Promise(resolve => {
      this.#onClosed = resolve
      this.release()
    })
  }
}
