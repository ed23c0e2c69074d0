// Not a method of the kernel, which every page bundles.
import type { AbstractSnapshot } from 'abstract-level'
import { decodeGoing, goingKey } from '../../store/layout.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'

/** The time left to a key as a snapshot of the replicated `db` has it, at least 1; undefined if it has no TTL. */
export async function ttlAt (db: object, key: Uint8Array, snapshot: object | undefined): Promise<number | undefined> {
  const { runner } = kernelParts.get(db) as KernelParts
  const [record] = await runner.interception.store.getMany([goingKey(key)], snapshot as AbstractSnapshot | undefined)
  const going = record && decodeGoing(record)
  return going?.by === 'time' ? Math.max(1, Math.ceil(going.at - runner.gate.age)) : undefined
}
