import type { Group } from '../../../lib/core/model/entry.ts'
import type { DiskChange } from '../../../lib/tools/sim/disk.ts'
import { decodeGroup } from '../../../lib/wire/group.ts'
import { decodeOperations } from '../../../lib/wire/operations.ts'
import { sameBytes, toText } from '../harness/bytes.ts'

/** One group of the log, as the checkers need it. */
export interface KnownGroup {
  readonly record: Uint8Array
  readonly epoch: number
  readonly first: number
  readonly last: number
  /** What each of its writes changes. */
  readonly writes: ReadonlyArray<{ readonly position: number, readonly changes: readonly DiskChange[] }>
  /** The age at which each key that it writes expires; null if the key has no TTL. */
  readonly deadlines: ReadonlyMap<string, number | null>
}

/** Decodes the records of the log, each once, however many disks have it. */
export class Groups {
  readonly #byChecksum = new Map<number, KnownGroup>()

  of (record: Uint8Array): KnownGroup {
    const checksum = new DataView(record.buffer, record.byteOffset).getUint32(1)
    const known = this.#byChecksum.get(checksum)
    if (known !== undefined && sameBytes(known.record, record)) return known
    const group = describe(decodeGroup(record), record)
    this.#byChecksum.set(checksum, group)
    return group
  }
}

function describe ({ epoch, first, entries, stamp }: Group, record: Uint8Array): KnownGroup {
  const deadlines = new Map<string, number | null>()
  const writes = entries.flatMap((entry, i) => {
    if (entry.kind !== 'write') return []
    const operations = decodeOperations(entry.body)
    for (const op of operations) deadlines.set(toText(op.key), op.type === 'put' && typeof op.lasts === 'number' ? (stamp?.age ?? 0) + op.lasts : null)
    const changes = operations.map(op => ({ key: toText(op.key), value: op.type === 'put' ? op.value : null }))
    return [{ position: first + i, changes }]
  })
  return { record, epoch, first, last: first + entries.length - 1, writes, deadlines }
}
