// Kept out of `Kernel`, so that pages need not bundle it.
import type { AbstractSnapshot } from 'abstract-level'
import type { ByteRange } from '../../store/keys.ts'
import { decodeExpiry, expiryKey } from '../../store/layout.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'

/** Returns a key's remaining milliseconds (at least 1) according to a snapshot; undefined without a TTL. */
export async function ttlAt (db: object, key: Uint8Array, snapshot: object | undefined): Promise<number | undefined> {
  const { runner } = kernelParts.get(db) as KernelParts
  const [record] = await runner.interception.store.getMany([expiryKey(key)], snapshot as AbstractSnapshot | undefined)
  const going = record && decodeExpiry(record)
  return going?.by === 'time' ? Math.max(1, Math.ceil(going.at - runner.gate.age)) : undefined
}

/** Whether a range of expiry records contains a TTL. */
export async function hasTtlsIn (db: object, records: ByteRange): Promise<boolean> {
  const { runner } = kernelParts.get(db) as KernelParts
  for await (const chunk of runner.interception.store.entries(records, 16)) {
    if (chunk.some(([, record]) => decodeExpiry(record).by === 'time')) return true
  }
  return false
}
