/** Turns the items of `calls.write` into operations of the node, or refuses them for their size. */
import { getHeapStatistics } from 'node:v8'
import type { FencedDatabase } from '../add-ons/lock/fenced-database.ts'
import { WRITE_ENCODED } from '../add-ons/lock/fenced-database.ts'
import type { FencedOperation } from '../add-ons/lock/operation.ts'
import type { AnyLevel } from '../base/any-level.ts'
import { codes } from '../base/errors.ts'
import { Refusal } from './level-error.ts'
import type { DecodedItem } from './protocol.ts'
import { ENTRY_MAX, NODE_LIMITS } from './protocol.ts'

/** A call with more items could exhaust the heap before the node refuses it. An operation has two. */
export const ITEMS_MAX = Math.max(10_000, getHeapStatistics().heap_size_limit / 1024)
/** The estimated heap that an operation takes until it has committed. */
const OPERATION_BYTES = 800

export type Operation<Key = Uint8Array> = FencedOperation & { readonly key: Key }

export function deletionOf<Key extends Uint8Array> (key: Key): Operation<Key> {
  return { type: 'del', key, keyEncoding: 'view' }
}

/** `db` is that of `term.open()`. */
export function writeTo (db: AnyLevel, operations: readonly Operation[]): Promise<void> {
  return (db as FencedDatabase<unknown, unknown>)[WRITE_ENCODED](operations)
}

/** The first item is the database's handle, and `prefix` is that of its keys. */
export function readWrite (
  prefix: Buffer, items: readonly DecodedItem[]
): { operations: Array<Operation<Buffer>>, bytes: number, weight: number } {
  if (items.length > ITEMS_MAX) {
    throw refusal(
      "A batch has too many operations for the supervisor's heap: split it, or start the supervisor with " +
        "'node --max-old-space-size=MB'"
    )
  }
  const operations: Array<Operation<Buffer>> = []
  let bytes = 0
  for (let i = 1; i < items.length; i += 2) {
    const [own, value] = [items[i] as Buffer, items[i + 1] as Buffer | undefined]
    // No such key exists, so its deletion has no effect.
    if (value === undefined && prefix.length + own.length > NODE_LIMITS.keyBytesMax) continue
    if (value !== undefined && own.length > ENTRY_MAX.keyBytes) throw tooLarge('key', own.length)
    if (value !== undefined && value.length > ENTRY_MAX.valueBytes) throw tooLarge('value', value.length)
    bytes += prefix.length + own.length + (value?.length ?? 0)
    if (bytes > NODE_LIMITS.writeBytesMax) throw tooLarge('write', bytes)
    const key = Buffer.concat([prefix, own])
    operations.push(
      value === undefined ? deletionOf(key) : { type: 'put', key, value, keyEncoding: 'view', valueEncoding: 'view' }
    )
  }
  return { operations, bytes, weight: bytes + OPERATION_BYTES * operations.length }
}

export function tooLarge (what: 'key' | 'value' | 'write', bytes: number): Refusal {
  const limit = what === 'key' ? '64 KiB' : '16 MiB'
  return refusal(`A ${what} of ${bytes} bytes or more is too large to replicate: the limit is ${limit}`)
}

/** The node also counts the lengths of keys and values, the operations, and its free heap. */
export function rethrowRefusal (error: Error & { code?: unknown }): never {
  throw error.code === codes.tooLarge ? refusal('A batch is too large to replicate: split it') : error
}

function refusal (why: string): Refusal { return new Refusal(`Invalid argument: ${why}`, codes.tooLarge) }
