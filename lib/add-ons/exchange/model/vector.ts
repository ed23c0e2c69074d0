import type { ByteReader, ByteWriter } from '../../../wire/bytes.ts'

/** Identifies a version by its writer's id (16 hex digits) and that writer's sequence number. */
export interface Dot {
  readonly writer: string
  readonly counter: number
}

/** A version vector: the highest counter seen from each writer. Immutable once shared. */
export type Vector = ReadonlyMap<string, number>

export const EMPTY: Vector = new Map()
export const WRITER_BYTES = 8
/** Four vectors of this size fit into a frame. */
export const WRITERS_MAX = 500_000

export function sameDot (a: Dot, b: Dot): boolean {
  return a.counter === b.counter && a.writer === b.writer
}

export function hasDot (vector: Vector, { writer, counter }: Dot): boolean {
  return counter <= (vector.get(writer) ?? 0)
}

/** Whether `a` has every dot of `b`. */
export function covers (a: Vector, b: Vector): boolean {
  if (a === b) return true
  for (const [writer, counter] of b) if (counter > (a.get(writer) ?? 0)) return false
  return true
}

/** Returns `a` itself if `b` adds nothing. */
export function union (a: Vector, b: Vector): Vector {
  let all: Map<string, number> | null = null
  for (const [writer, counter] of b) if (counter > (a.get(writer) ?? 0)) (all ??= new Map(a)).set(writer, counter)
  return all ?? a
}

export function intersection (a: Vector, b: Vector): Vector {
  const both = new Map<string, number>()
  for (const [writer, counter] of a) {
    const lower = Math.min(counter, b.get(writer) ?? 0)
    if (lower > 0) both.set(writer, lower)
  }
  return both
}

/** How many dots of `a` are not in `b`. */
export function countBeyond (a: Vector, b: Vector): number {
  let count = 0
  for (const [writer, counter] of a) count += Math.max(0, counter - (b.get(writer) ?? 0))
  return count
}

/** The entries in which `vector` differs from `base`; 0 for a writer that it lacks. */
export function changesOf (vector: Vector, base: Vector): Array<[writer: string, counter: number]> {
  const changes: Array<[string, number]> = []
  if (vector === base) return changes
  for (const [writer, counter] of vector) if (base.get(writer) !== counter) changes.push([writer, counter])
  for (const writer of base.keys()) if (!vector.has(writer)) changes.push([writer, 0])
  return changes
}

/** Writes only what differs from `base`, which the reader must have. */
export function writeVector (out: ByteWriter, vector: Vector, base: Vector = EMPTY): void {
  const changes = changesOf(vector, base)
  out.varint(changes.length)
  for (const [writer, counter] of changes) writeDot(out, { writer, counter })
}

export function readVector (reader: ByteReader, base: Vector = EMPTY, writersMax = WRITERS_MAX): Vector {
  const count = reader.count(WRITER_BYTES + 1)
  if (count === 0) return base
  const vector = new Map(base)
  for (let i = 0; i < count; i++) {
    const { writer, counter } = readDot(reader)
    if (counter === 0) vector.delete(writer)
    else vector.set(writer, counter)
  }
  if (vector.size > writersMax) reader.fail(`more than ${writersMax} writers`)
  return vector
}

/** Caches the last writer id's hex conversion, which is costly. Consecutive dots usually share a writer. */
let last = { writer: '0'.repeat(2 * WRITER_BYTES), bytes: new Uint8Array(WRITER_BYTES) as Uint8Array, high: 0, low: 0 }

function remember (bytes: Uint8Array): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  last = { writer: bytes.toHex(), bytes, high: view.getUint32(0), low: view.getUint32(4) }
}

export function bytesOfWriter (writer: string): Uint8Array {
  if (writer !== last.writer) remember(Uint8Array.fromHex(writer))
  return last.bytes
}

export function writeDot (out: ByteWriter, { writer, counter }: Dot): void {
  out.raw(bytesOfWriter(writer))
  out.varint(counter)
}

export function readDot (reader: ByteReader): Dot {
  const [high, low] = [reader.u32(), reader.u32()]
  if (high !== last.high || low !== last.low) {
    const view = new DataView(new ArrayBuffer(WRITER_BYTES))
    view.setUint32(0, high)
    view.setUint32(4, low)
    remember(new Uint8Array(view.buffer))
  }
  return { writer: last.writer, counter: reader.varint() }
}
