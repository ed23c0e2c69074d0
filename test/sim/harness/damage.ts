/** Plants damage in the store of a simulated machine, past its replicator. */
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import { REPLICATED_RANGES } from '../../../lib/store/copy.ts'
import { encodeExpiry, expiryKey } from '../../../lib/store/layout.ts'
import { crc32c } from '../../../lib/wire/crc32c.ts'

const encoder = new TextEncoder()

export const damageKinds = ['flip', 'lose', 'add', 'loseExpiry', 'addExpiry'] as const
export type DamageKind = typeof damageKinds[number]

export function damage ({ disk }: SimMachine, kind: DamageKind, key: string): void {
  const write = (key: string, value: Uint8Array | null): void => { disk.sync(disk.write([{ key, value }])) }
  const expiry = toText(expiryKey(encoder.encode(key)))
  if (kind === 'flip') write(key, (disk.get(key) ?? Uint8Array.of(0)).map((byte, i) => i === 0 ? byte ^ 4 : byte))
  else if (kind === 'lose') write(key, null)
  else if (kind === 'add') write(key, encoder.encode('foreign'))
  else write(expiry, kind === 'addExpiry' ? encodeExpiry({ by: 'time', at: 2 ** 40 }) : null)
}

/** All that replicas have in common, one line for each entry. */
export function replicaOf ({ disk }: SimMachine): string[] {
  return REPLICATED_RANGES
    .flatMap(([from, to]) => disk.range(toText(from), toText(to)))
    .map(([key, value]) => `${JSON.stringify(key)} ${crc32c(value)}`)
}
