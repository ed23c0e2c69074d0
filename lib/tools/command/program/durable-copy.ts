import type { ClassicLevel } from 'classic-level'
import { syncDirectoriesOf } from '../../../add-ons/archive/durability.ts'
import { BYTES } from '../../../run/catalog.ts'
import { loadClassicLevel } from '../load-classic-level.ts'

type Database = ClassicLevel<Buffer, Buffer>

/** Each batch is synced, because LevelDB syncs only its newest log file. So batches are large. */
const BATCH_BYTES = 4 * 2 ** 20

/** Fills a new LevelDB. After `finish()`, its entries survive a power cut. */
export class DurableCopy {
  readonly #db: Database
  #batch: ReturnType<Database['batch']>
  #bytes = 0

  static async create (path: string): Promise<DurableCopy> {
    return await DurableCopy.#open(path, true)
  }

  /** Continues a copy after its `finish()`. */
  static async reopen (path: string): Promise<DurableCopy> {
    return await DurableCopy.#open(path, false)
  }

  static async #open (path: string, isNew: boolean): Promise<DurableCopy> {
    const ClassicLevel = await loadClassicLevel()
    const db: Database = new ClassicLevel(path, { ...BYTES, createIfMissing: isNew, errorIfExists: isNew })
    await db.open().catch(({ message, cause }: Error) => {
      const why = (cause as Error | undefined)?.message ?? message
      throw new Error(`${path} could not be ${isNew ? 'created' : 'opened'}: ${why}`)
    })
    return new DurableCopy(db)
  }

  private constructor (db: Database) {
    this.#db = db
    this.#batch = db.batch()
  }

  /** Await any returned promise before the next call. */
  put (key: Buffer, value: Buffer): Promise<void> | undefined {
    this.#batch.put(key, value)
    this.#bytes += key.length + value.length
    return this.#bytes < BATCH_BYTES ? undefined : this.flush()
  }

  async flush (): Promise<void> {
    await this.#batch.write({ sync: true })
    this.#batch = this.#db.batch()
    this.#bytes = 0
    await syncDirectoriesOf(this.#db)
  }

  async finish (): Promise<void> {
    await this.flush()
    await this.close()
  }

  async close (): Promise<void> { await this.#db.close() }
}
