/**
 * The snapshot that one request reads. On a store without explicit snapshots, a single iterator serves all reads that
 * must be consistent.
 */
import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { AdminNode } from './job.ts'
import { RangeReader } from './range-reader.ts'

interface Range {
  readonly gte?: Uint8Array
  readonly lt?: Uint8Array
}

type ByteIterator = AbstractIterator<AnyLevel, Uint8Array, Uint8Array>

const view = { keyEncoding: 'view', valueEncoding: 'view' } as const

export class RequestSnapshot {
  /** The options for database reads. Without a snapshot, each sees the latest data. */
  readonly options: { readonly snapshot?: AbstractSnapshot }
  readonly #db: AnyLevel
  #iterator: ByteIterator | null = null

  /** The snapshot includes all acknowledged writes, or with `local` only those applied on this node. */
  static async open ({ replicator, kernel: { db } }: AdminNode, local: boolean): Promise<RequestSnapshot> {
    if (!db.supports.explicitSnapshots) {
      if (!db.supports.implicitSnapshots) throw refusal('snapshots, so it cannot read one state for this request')
      if (local) throw refusal("explicit snapshots, which 'local' needs: read without it")
    }
    if (!local) await replicator.sync()
    return new RequestSnapshot(db)
  }

  private constructor (db: AnyLevel) {
    this.#db = db
    this.options = db.supports.explicitSnapshots ? { snapshot: db.snapshot() } : {}
  }

  /** Calls of `get()` and `reader()` see one snapshot, and must not overlap. */
  async get (key: Uint8Array): Promise<Uint8Array | undefined> {
    if (this.options.snapshot !== undefined) return await this.#db.get(key, { ...view, ...this.options })
    return (await this.reader({ gte: key, lt: Buffer.concat([key, Buffer.of(0)]) }).next())?.[1]
  }

  reader (range: Range): RangeReader {
    if (this.options.snapshot !== undefined) return new RangeReader(this.#db, { ...range, ...this.options })
    const { gte, lt } = range
    const isFromStart = gte === undefined || gte.length === 0
    // RocksDB cannot seek to the empty key.
    if (isFromStart && this.#iterator !== null) throw refusal('explicit snapshots, so the empty key has to come first')
    this.#iterator ??= this.#db.iterator<Uint8Array, Uint8Array>(view)
    if (!isFromStart) this.#iterator.seek(gte)
    return new SharedReader(this.#db, this.#iterator, lt)
  }

  async close (): Promise<void> {
    await this.#iterator?.close()
    await this.options.snapshot?.close()
  }
}

/** Reads up to `lt` from the position of an iterator that it neither opens nor closes. */
class SharedReader extends RangeReader {
  readonly #shared: ByteIterator
  readonly #lt: Uint8Array | undefined

  constructor (db: AnyLevel, shared: ByteIterator, lt: Uint8Array | undefined) {
    super(db, {})
    this.#shared = shared
    this.#lt = lt
  }

  override async next (): Promise<[Uint8Array, Uint8Array] | undefined> {
    const entry = await this.#shared.next()
    return entry === undefined || this.#lt === undefined || Buffer.compare(entry[0], this.#lt) < 0 ? entry : undefined
  }
}

function refusal (lack: string): ReplicatorError {
  return new ReplicatorError(codes.notSupported, `The store of this node has no ${lack}`)
}
