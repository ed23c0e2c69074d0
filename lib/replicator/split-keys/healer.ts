import type { Batches } from '../../database/batches.ts'
import type { PrivateOperation } from '../../database/private-api.ts'
import type { ManifestTail, Split } from '../../store/leveldb/manifest-tail.ts'
import type { Version } from '../../store/leveldb/versions.ts'
import { logVersions, tableVersions } from '../../store/leveldb/versions.ts'
import { compareBytes } from '../../wire/bytes.ts'
import type { NativeStore } from './native-store.ts'
import { BYTES, idOf, keyOf } from './native-store.ts'
import type { Answer, SnapshotView } from './snapshot-view.ts'
import { answerOf } from './snapshot-view.ts'

/** One round holds back writes, and has this many values in memory. */
const ROUND_KEYS_MAX = 16

/** A list that only its readers keep alive: each holds the end that it had when its read began. */
export interface Finding {
  readonly id: string
  next: Finding | null
}

export interface HealerHost {
  readonly location: string
  readonly native: NativeStore
  readonly batches: Batches
  readonly tail: ManifestTail
  /** The open snapshots. */
  views (): Iterable<SnapshotView>
  /** Reads the MANIFEST's new records. */
  look (): void
  /** Runs a call that can move the memtable to a table. */
  write (call: () => Promise<void>): Promise<void>
}

type Value = Uint8Array | undefined
type Work = Array<[id: string, splits: readonly Split[]]>

/** What a key is now, and in each snapshot. */
interface Verdict {
  readonly value: Value
  readonly answers: Answer[]
}

/**
 * Makes split keys harmless: it notes what each is in every open snapshot, and writes it again, above all its versions.
 * Other writes wait during the rewriting. See `spec/leveldb.md`, "Split keys".
 */
export class Healer {
  /** The keys to heal, by `idOf()`. One without splits was found by comparing reads. */
  readonly pending = new Map<string, readonly Split[]>()
  lastFinding: Finding = { id: '', next: null }
  /** Set while writes have to wait. Never rejects. */
  holdsWrites: Promise<unknown> | null = null
  /** The promise of `heal()`, until it settles. */
  running: Promise<void> | null = null
  readonly #host: HealerHost

  constructor (host: HealerHost) {
    this.#host = host
  }

  add (key: Uint8Array, splits: readonly Split[]): void {
    const id = idOf(key)
    this.pending.set(id, [...this.pending.get(id) ?? [], ...splits])
    this.lastFinding = this.lastFinding.next = { id, next: null }
  }

  /** Whether LevelDB may already answer wrongly for this key. */
  isDisplaced (id: string): boolean {
    const splits = this.pending.get(id)
    return splits !== undefined && (splits.length === 0 || !splits.every(split => this.#host.tail.isInPlace(split)))
  }

  /** The present value of a pending key, read synchronously from LevelDB's files. */
  valueOf (id: string): Value {
    return newestOf(this.#versionsAfter(keyOf(id), floorOf(this.pending.get(id) ?? [])))
  }

  /** Resolves when no key is pending. After a failure, the keys stay pending for the next call. */
  heal (): Promise<void> {
    this.running ??= this.#healAll()
    return this.running
  }

  async #healAll (): Promise<void> {
    try {
      // Not within the caller's turn, in which it may still take a snapshot.
      await Promise.resolve()
      while (this.pending.size > 0) {
        const work: Work = []
        for (const entry of this.pending) if (work.push(entry) === ROUND_KEYS_MAX) break
        // The snapshots that are open by now, however many, do not keep writes waiting.
        await this.#answer(work)
        const rewritten = this.#rewrite(work)
        this.holdsWrites = Promise.allSettled([rewritten])
        await rewritten.finally(() => { this.holdsWrites = null })
      }
    } finally {
      this.running = null
    }
  }

  /** Gives each open snapshot its answers for these keys, and resolves with their present values. */
  async #answer (work: Work): Promise<Value[]> {
    const values: Value[] = []
    for (const [id, splits] of work) {
      const views = [...this.#host.views()].filter(view => view.answers?.has(id) !== true).map(view => view.retain())
      try {
        const { value, answers } = await this.#judge(id, splits, views)
        views.forEach((view, i) => { view.setAnswer(id, answers[i] as Answer) })
        values.push(value)
      } finally {
        for (const view of views) view.release()
      }
    }
    return values
  }

  async #rewrite (work: Work): Promise<void> {
    const { batches, native } = this.#host
    await Promise.allSettled(batches.underWay)
    const values = await this.#answer(work)
    const operations = work.map(([id], i): PrivateOperation => {
      const [key, value] = [keyOf(id), values[i]]
      return value === undefined ? { ...BYTES, type: 'del', key } : { ...BYTES, type: 'put', key, value }
    })
    if (batches.failure !== null) throw batches.failure.error
    await this.#host.write(() => native.call._batch(operations, { sync: true })).catch((error: unknown) => {
      throw batches.fail(error)
    })
    work.forEach(([id, splits], i) => {
      // A snapshot without an answer was taken while writes waited.
      const answer = answerOf(values[i])
      for (const view of this.#host.views()) view.setAnswer(id, answer)
      if (this.pending.get(id) === splits) this.pending.delete(id)
    })
  }

  /** Iterators are right about a key unless a compaction has dropped its deletion, and left an older version. */
  async #judge (id: string, splits: readonly Split[], views: readonly SnapshotView[]): Promise<Verdict> {
    const { tail } = this.#host
    const key = keyOf(id)
    const isInPlace = (): boolean => splits.every(split => tail.isInPlace(split))
    if (isInPlace()) {
      const [value, ...values] = await this.#seek(key, views)
      this.#host.look()
      if (isInPlace()) return { value, answers: values.map(answerOf) }
    }

    const before = this.#tableVersions(key)
    const [value, ...values] = await this.#seek(key, views)
    const after = this.#tableVersions(key)
    // LevelDB drops a version only if no snapshot needs it, and so none needs an older one either.
    const dropped = splits.filter(({ newerSequence }) => !after.some(({ sequence }) => sequence === newerSequence))
    const floor = floorOf(dropped)
    const obsolete = before.filter(({ sequence }) => sequence <= floor)
    if (![value, ...values].some(seen => isAmong(seen, obsolete))) return { value, answers: values.map(answerOf) }

    // Only a later write of the same value can make such a read right.
    const later = this.#versionsAfter(key, floor)
    const correct = (seen: Value): Answer =>
      !isAmong(seen, obsolete) ? answerOf(seen) : isAmong(seen, later) ? 'unknown' : 'absent'
    return { value: newestOf(later), answers: values.map(correct) }
  }

  /** What iterators find: now, and then in each view. */
  async #seek (key: Uint8Array, views: readonly SnapshotView[]): Promise<Value[]> {
    const values: Value[] = []
    for (const snapshot of [null, ...views.map(view => view.snapshot)]) {
      const [value] = await this.#host.native.seekMany([key], { ...BYTES, snapshot }) as Value[]
      // Most views have the same value, which is then held once.
      values.push(values.find(other => isSame(other, value)) ?? value)
    }
    return values
  }

  #tableVersions (key: Uint8Array): Version[] {
    return [...tableVersions(this.#host.location, () => {
      this.#host.look()
      return this.#host.tail.tables.values()
    }, key, key)].flat()
  }

  #versionsAfter (key: Uint8Array, floor: number): Version[] {
    const { location, tail } = this.#host
    // In this order, because versions move from the logs to the tables.
    return [...logVersions(location, tail.log, key), ...this.#tableVersions(key)]
      .filter(({ sequence }) => sequence > floor)
  }
}

/** The highest sequence number that these splits show to be overwritten. */
function floorOf (splits: readonly Split[]): number {
  return Math.max(-1, ...splits.map(({ olderSequence }) => olderSequence))
}

function newestOf (versions: readonly Version[]): Value {
  return [...versions].sort((a, b) => b.sequence - a.sequence)[0]?.value ?? undefined
}

function isSame (a: Value | null, b: Value): boolean {
  return a != null && b !== undefined && compareBytes(a, b) === 0
}

function isAmong (value: Value, versions: readonly Version[]): boolean {
  return versions.some(version => isSame(version.value, value))
}
