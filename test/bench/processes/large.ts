/** One database of the scenario `large`, plain or as a node. */
import { randomBytes, randomInt } from 'node:crypto'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import { archive, restore } from '../../../lib/add-ons/archive/index.ts'
import { CheckedMarker } from '../../../lib/store/leveldb/checked-marker.ts'
import { ManifestTail } from '../../../lib/store/leveldb/manifest-tail.ts'
import { serve } from './serve.ts'

export type LargeMethods = typeof methods

/** Each MB has 250 pairs of a large value, which does not compress, and a small one. */
const PAIRS_PER_MB = 250
const LARGE_BYTES = 4000
const BATCH_ENTRIES = 200

const { location, megabytes } = JSON.parse(process.argv[2]!) as { location: string, megabytes: number }
const pairs = PAIRS_PER_MB * megabytes
const noise = randomBytes(2 ** 22)
let db: ClassicLevel<string, Buffer>
let replicator: ReturnType<typeof Replicator>
let backup: ReturnType<typeof archive>

type Entry = [key: string, value: Buffer]
const keyOf = (i: number): string => String(i).padStart(10, '0')
const valueOf = (bytes: number): Buffer => noise.subarray(randomInt(noise.length - bytes)).subarray(0, bytes)
/** Digests do not depend on the order of entries, so those of all writes add up to that of the database. */
const digestOf = (entries: Entry[]): bigint => entries.reduce((sum, [key, value]) => sum + BigInt(crc32(value, crc32(key))), 0n)

/** Resolves with the digest of these new entries. */
async function write (count: number, entryOf: (i: number) => Entry): Promise<bigint> {
  let digest = 0n
  for (let at = 0; at < count; at += BATCH_ENTRIES) {
    const entries = Array.from({ length: Math.min(BATCH_ENTRIES, count - at) }, (_, i) => entryOf(at + i))
    await db.batch(entries.map(([key, value]) => ({ type: 'put', key, value })))
    digest += digestOf(entries)
  }
  return digest
}

const methods = {
  async open (options: { writeBufferSize?: number }) {
    db = new ClassicLevel(location, { valueEncoding: 'buffer', ...options })
    await db.open()
  },
  async wrap (options: ReplicatorOptions & { host: string, port: number }) {
    db = new ClassicLevel(location, { valueEncoding: 'buffer' })
    replicator = Replicator(db, options)
    await replicator.listen({ host: options.host, port: options.port })
    await replicator.ready()
    if (await db.get(keyOf(0)) === undefined) throw new Error('a ready node lacks the first key')
  },
  fill (isRandom: boolean) {
    const order = new Uint32Array(2 * pairs)
    for (let i = 0; i < order.length; i++) {
      const other = isRandom ? randomInt(i + 1) : i
      order[i] = order[other]!
      order[other] = i
    }
    return write(order.length, (i) => [keyOf(order[i]!), valueOf(order[i]! % 2 === 0 ? LARGE_BYTES : 20)])
  },
  /** Adds large values at random places between the other keys. */
  scatter: (count: number) => write(count, () => [`${keyOf(randomInt(2 * pairs))}+${randomBytes(8).toString('hex')}`, valueOf(LARGE_BYTES)]),
  isChecked () {
    const marker = new CheckedMarker(join(location, 'quorum-level')).read()
    if (marker !== null) return marker.before === null
    const tail = ManifestTail.open(location)!
    tail.read()
    tail.close()
    return tail.atOpening?.hasOverlap === false
  },
  async scrub () {
    const { complete, why, damagedKeys, disputedKeys } = await replicator.scrub()
    if (!complete || damagedKeys + disputedKeys > 0) throw new Error(`the scrub has failed: ${why || 'the members differ'}`)
  },
  async backUp (folder: string) {
    backup = archive(replicator, folder)
    await backup.flush()
  },
  async endBackup () {
    await replicator.sync()
    await backup.close()
  },
  async restore (folder: string) { await restore({ folder, into: db }) },
  async digest () {
    const iterator = db.iterator({ highWaterMarkBytes: 2 ** 18 })
    let digest = 0n
    for (let entries; (entries = await iterator.nextv(1000)).length > 0;) digest += digestOf(entries)
    await iterator.close()
    return digest
  },
  heapBytes () {
    globalThis.gc!()
    return process.memoryUsage().heapUsed
  },
  close: () => db.close()
}

serve(methods)
