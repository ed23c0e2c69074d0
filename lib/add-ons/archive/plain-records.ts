import { digestOf } from '../../core/model/idempotency.ts'
import { isHidden, isOwnedBy } from '../../store/keys.ts'
import { isArchiveKey } from '../../store/own-keys.ts'
import type { RestoredFileWriter } from '../../store/restored-file.ts'
import { hashValue } from '../../store/restored-file.ts'
import { encodeOperations } from '../../wire/operations.ts'
import type { Write } from './content.ts'
import { age, isRepeatable } from './target.ts'

/** Collects what a restore cannot write into a plain database. With a `file`, it saves that for the first start. */
export class PlainRecords {
  readonly #file: RestoredFileWriter | null
  /** The keys whose last write so far has a TTL, in base64. */
  readonly #expiring = new Map<string, readonly [ttlMs: number, valueHash: string] | null>()
  readonly #digests = new Map<string, number>()

  constructor (file: RestoredFileWriter | null) { this.#file = file }

  get lostTtls (): number { return this.#file === null ? this.#expiring.size : 0 }

  /** Takes all writes of the restore, in order. `now`: the restored moment. */
  async add (writes: readonly Write[], now: number): Promise<void> {
    const file = this.#file
    for (const write of writes) {
      if (file !== null && isRepeatable(write, now)) {
        this.#digests.set(write.key, digestOf(encodeOperations([...write.operations])))
      }
      for (const written of write.operations) {
        const operation = age(written, write.time, now)
        const { key } = operation
        const ttlMs = operation.type === 'put' && typeof operation.lasts === 'number' ? operation.lasts : null
        if (isHidden(key)) {
          if (file === null || !isOwnedBy('exchange', key)) continue
          const name = base64(key)
          await file.add(operation.type === 'put' ? ['put', name, base64(operation.value), ttlMs] : ['del', name])
        } else if (operation.type === 'put' && ttlMs !== null && !isArchiveKey(key)) {
          this.#expiring.set(base64(key), file && [ttlMs, hashValue(operation.value)])
        } else if (this.#expiring.size > 0) this.#expiring.delete(base64(key))
      }
    }
  }

  async finish (): Promise<void> {
    const file = this.#file
    if (file === null) return
    for (const [key, digest] of this.#digests) await file.add(['idempotency', key, digest])
    for (const [key, ttl] of this.#expiring) if (ttl !== null) await file.add(['ttl', key, ...ttl])
    await file.finish(Date.now())
  }
}

function base64 (bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
}
