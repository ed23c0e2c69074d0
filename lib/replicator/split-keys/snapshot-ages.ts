/** The snapshots taken when exactly `writes` writes had finished. `open` counts those still open. */
export interface Generation {
  readonly writes: number
  open: number
}

/**
 * Decides whether LevelDB may be splitting keys, from its open snapshots, including those of reads in progress.
 *
 * A split needs a write that is newer than an open snapshot, and that has reached a table. Only a second write moves a
 * memtable there, so a snapshot is *old* once it has overlapped two. It is *exposed* if the MANIFEST grows while it is
 * old: then a compaction may have begun under it, and that one can outlast it.
 */
export class SnapshotAges {
  /** Whether a compaction may be splitting keys now, so that reads must check the MANIFEST. */
  maySplit = false
  #begun = 0
  #ended = 0
  #newest: Generation = { writes: 0, open: 0 }
  /**
   * The snapshots, grouped by the write count at which they were taken, oldest first. Empty groups are dropped, except
   * the newest.
   */
  readonly #generations = new Set([this.#newest])
  /** Snapshots taken after at most `writes` writes may have been open when a compaction began. Null if none were. */
  #exposed: { readonly writes: number } | null = null
  #hasUnknown = false

  /**
   * Non-null while a compaction may still be splitting keys for a snapshot that has since been closed. Pass the value
   * to `onCompactionEnded()`.
   */
  get exposure (): object | null {
    return this.#exposed !== null && this.#oldest > this.#exposed.writes ? this.#exposed : null
  }

  open (): Generation {
    this.#newest.open++
    return this.#newest
  }

  /** Unregisters a snapshot. Call it once LevelDB has released it and, if `maySplit`, the MANIFEST has been read. */
  close (generation: Generation): void {
    if (--generation.open > 0) return
    if (generation !== this.#newest) this.#generations.delete(generation)
    if (this.maySplit) this.#update()
  }

  /** Assumes from now on that untracked snapshots exist, so splits are always possible. */
  assumeUnknown (): void {
    this.#hasUnknown = this.maySplit = true
  }

  onWriteBegun (): void {
    this.#begun++
    this.#update()
  }

  onWriteEnded (): void {
    if (this.#newest.open === 0) this.#generations.delete(this.#newest)
    this.#newest = { writes: ++this.#ended, open: 0 }
    this.#generations.add(this.#newest)
  }

  /**
   * Called when the MANIFEST has grown, which may mean that a compaction begins. `isCompaction`: one has finished.
   * LevelDB runs one at a time, so none that began under an already closed snapshot is then still running.
   */
  onRecord (isCompaction: boolean): void {
    if (isCompaction) this.onCompactionEnded(this.exposure)
    if (this.#oldest <= this.#begun - 2) this.#exposed = { writes: this.#begun - 2 }
    this.#update()
  }

  /**
   * Records that no compaction is running any more for the closed snapshots of `exposure`. Callers first read the
   * getter `exposure`, then wait for any running compaction, and then reread the MANIFEST.
   */
  onCompactionEnded (exposure: object | null): void {
    if (this.#exposed === exposure) this.#exposed = null
    this.#update()
  }

  get #oldest (): number {
    for (const { writes, open } of this.#generations) if (open > 0) return writes
    return Infinity
  }

  #update (): void {
    this.maySplit = this.#hasUnknown || this.#exposed !== null || this.#oldest <= this.#begun - 2
  }
}
