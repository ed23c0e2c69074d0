import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { codes } from '../base/errors.ts'
import { AUTOMATIC_LEVEL, HIDDEN_LEVEL } from '../core/model/level.ts'
import type { SubmittedWrite } from '../core/model/messages.ts'
import type { View } from '../core/model/view.ts'
import { syncDirectory } from '../files/disk.ts'
import type { Operation } from '../wire/operations.ts'
import { encodeOperations, operationBytes } from '../wire/operations.ts'
import { DigestBodies } from './digest-body.ts'
import type { RestoredRecords } from './files.ts'
import { expiryKey } from './layout.ts'
import type { RestoredRecord } from './restored-file.ts'
import { checkRestoredFile, hashValue, readRestoredFile } from './restored-file.ts'
import type { Store } from './store.ts'
import { nonFatalError } from './store-error.ts'

const BATCH_BYTES = 256 * 1024

/**
 * Turns the file of a restore into seed writes. Those that change data enter the log only before any node is ready. A
 * seeder that restarts submits all of them again, which gives the same state.
 */
export class RestoredSeeds implements RestoredRecords {
  readonly #path: string
  /** The name of the file once all its records are in the log. */
  readonly #seededPath: string
  readonly #onError: (error: Error) => void
  readonly #onWarning: (message: string) => void
  #exists = false
  #discarded: Promise<void> = Promise.resolve()

  constructor (path: string, onError: (error: Error) => void, onWarning: (message: string) => void) {
    this.#path = path
    this.#seededPath = `${path}.seeded`
    this.#onError = onError
    this.#onWarning = onWarning
  }

  look (): boolean {
    this.#exists = this.#find() !== undefined
    return this.#exists
  }

  async seed (
    store: Store, { level }: View, submit: (write: SubmittedWrite) => Promise<unknown>, mark: SubmittedWrite
  ): Promise<void> {
    const keyed: SubmittedWrite[] = []
    for await (const write of this.seeds(store, level)) {
      if (write.kind === 'seed') await submit(write)
      else keyed.push(write)
    }
    // Seed writes cannot carry idempotency keys, so keyed writes directly follow the end-of-seeding mark, ahead of this
    // node's callers.
    await Promise.all([submit(mark), ...keyed.map(write => submit(write).catch(unlessReused))])
  }

  observe (core: Parameters<RestoredRecords['observe']>[0]): void {
    if (!this.#exists || !core.ready) return
    this.#exists = false
    const seeder = core.knownView?.seeder ?? null
    this.#discarded = this.discard(seeder !== null && seeder !== core.self)
  }

  /** Resolves when no deletion is under way. */
  settled (): Promise<void> { return this.#discarded }

  async * seeds (store: Store, level: number): AsyncGenerator<SubmittedWrite> {
    const path = this.#find()
    if (path === undefined) return
    const restoredAt = await checkRestoredFile(path)
    let [operations, bytes] = [[] as Operation[], 0]
    let bodies: DigestBodies | undefined
    let skipped = 0
    const take = (): SubmittedWrite => {
      const body = encodeOperations(operations)
      ;[operations, bytes] = [[], 0]
      return { kind: 'seed', body }
    }
    for await (const record of readRestoredFile(path)) {
      if (level < (record[0] === 'ttl' ? AUTOMATIC_LEVEL : HIDDEN_LEVEL)) skipped++
      else if (record[0] === 'idempotency') {
        const body = (bodies ??= new DigestBodies()).bodyWith(record[2])
        yield { kind: 'write', key: record[1], body }
      } else {
        // A clock that is behind prolongs no TTL.
        const operation = await operationOf(record, store, Math.max(0, Date.now() - restoredAt))
        if (operation === null) continue
        if (bytes > 0 && bytes + operationBytes(operation) > BATCH_BYTES) yield take()
        operations.push(operation)
        bytes += operationBytes(operation)
      }
    }
    if (operations.length > 0) yield take()
    if (skipped > 0) this.#onWarning(`This cluster works at level ${level}, too low for ${skipped} records of ${path}`)
    await syncDirectory(dirname(path), () => rename(path, this.#seededPath))
  }

  async discard (hasOtherSeeder: boolean): Promise<void> {
    if (!hasOtherSeeder && existsSync(this.#path)) {
      this.#onWarning(
        `The cluster was founded without ${this.#path}, as an earlier version does: the restored keys do not expire, ` +
          'and idempotency keys and exchanges are not restored. To get them, restore again into a new cluster'
      )
    }
    try {
      await syncDirectory(dirname(this.#path), async () => {
        for (const path of [this.#path, this.#seededPath]) await rm(path, { force: true })
      })
    } catch (error) {
      this.#onError(nonFatalError(`${this.#path} could not be deleted`, error))
    }
  }

  #find (): string | undefined { return [this.#path, this.#seededPath].find(path => existsSync(path)) }
}

/** Ignores the error that a newer write has taken the idempotency key. */
function unlessReused (error: { code?: unknown }): void {
  if (error.code !== codes.keyReused) throw error
}

/** A key that a program has changed or deleted since the restore gets no TTL. Null if nothing is to be written. */
async function operationOf (
  record: Exclude<RestoredRecord, { 0: 'idempotency' }>, store: Store, elapsedMs: number
): Promise<Operation | null> {
  const key = Buffer.from(record[1], 'base64')
  const put = (value: Uint8Array, ttlMs: number | null): Operation => ttlMs === null
    ? { type: 'put', key, value }
    : ttlMs > elapsedMs ? { type: 'put', key, value, lasts: ttlMs - elapsedMs } : { type: 'del', key }
  if (record[0] === 'del') return { type: 'del', key }
  if (record[0] === 'put') return put(Buffer.from(record[2], 'base64'), record[3])
  const value = await store.get(key)
  if (value !== undefined && hashValue(value) === record[3]) return put(value, record[2])
  // An interrupted seeding may have set the TTL before the key was changed.
  if (await store.get(expiryKey(key)) === undefined) return null
  return value === undefined ? { type: 'del', key } : put(value, null)
}
