import type { Group } from '../core/model/entry.ts'
import type { Environment } from '../base/env.ts'
import type { FileLog } from './file-log.ts'
import { encodeLogFile, logFileKey } from './layout.ts'
import type { LogMedium, LogWrite } from './log-medium.ts'
import type { Store } from './store.ts'

/** Keeps the log in files and the metadata records in the store, so a write is not atomic. */
export class FileMedium implements LogMedium {
  readonly atomic = false
  readonly needsCleanup = false
  readonly #store: Store
  readonly #log: FileLog
  readonly #env: Pick<Environment, 'randomBytes'>

  constructor (store: Store, log: FileLog, env: Pick<Environment, 'randomBytes'>) {
    this.#store = store
    this.#log = log
    this.#env = env
  }

  async write ({ begin, cut, groups, operations, truncate, sync }: LogWrite): Promise<void> {
    const log = this.#log
    if (begin !== null) {
      const id = this.#env.randomBytes(8).toHex()
      await log.begin(id, begin)
      // Until this batch is durable, recovery uses the previous log.
      await this.#store.batch([...operations, { type: 'put', key: logFileKey, value: encodeLogFile(id) }], {
        sync: true
      })
      log.freePreviousLog()
    }
    if (cut !== null) await log.cut(cut)
    await log.append(groups)
    if (begin === null && operations.length > 0) await this.#store.batch(operations, { sync })
    if (truncate !== null) await log.truncate(truncate.position)
  }

  async cleanUp (): Promise<void> {}
  read (from: number, bytesMax: number): Promise<Group[]> { return this.#log.read(from, bytesMax) }
}
