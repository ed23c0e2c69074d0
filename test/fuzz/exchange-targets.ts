/** The decoders of deltas, of the files that carry them, and of what a site stores. */
import type { HeadFile } from '../../lib/add-ons/exchange/folder/files.ts'
import { decodeHead, encodeHead } from '../../lib/add-ons/exchange/folder/files.ts'
import type { Header, Item, Piece } from '../../lib/add-ons/exchange/model/delta.ts'
import { decodeHeader, decodePiece, encodeHeader, encodePiece } from '../../lib/add-ons/exchange/model/delta.ts'
import * as site from '../../lib/add-ons/exchange/model/head.ts'
import { decodeRow, writeRow } from '../../lib/add-ons/exchange/model/records.ts'
import type { Row } from '../../lib/add-ons/exchange/model/row.ts'
import type { Dot, Vector } from '../../lib/add-ons/exchange/model/vector.ts'
import { intersection } from '../../lib/add-ons/exchange/model/vector.ts'
import { ByteWriter } from '../../lib/wire/bytes.ts'
import { crc32c } from '../../lib/wire/crc32c.ts'
import type { Generator } from './generate.ts'
import type { Target } from './targets.ts'

const header: Target<Header> = {
  name: 'delta header',
  make: generator => encodeHeader(headerOf(generator)),
  decode: bytes => decodeHeader(bytes),
  encode: value => encodeHeader(value),
  canonical: false,
  repair: withChecksum
}

const piece: Target<Piece> = {
  name: 'delta piece',
  make: generator => encodePiece(pieceOf(generator)),
  decode: decodePiece,
  encode: encodePiece,
  canonical: false,
  repair: withChecksum
}

const head: Target<HeadFile> = {
  name: 'delta head file',
  make: generator => encodeHead({
    header: headerOf(generator),
    body: generator.flag() ? encodePiece(pieceOf(generator)) : { pieces: generator.positive(), bytes: generator.integer() }
  }),
  decode: decodeHead,
  encode: encodeHead,
  canonical: false
}

const row: Target<Row> = {
  name: 'exchange row',
  make: generator => encodeRow(rowOf(generator)),
  decode: decodeRow,
  encode: encodeRow,
  canonical: true
}

const state: Target<site.Head> = {
  name: 'exchange head',
  make: generator => site.encodeHead(stateOf(generator), site.FIRST_BASE),
  decode: bytes => site.decodeHead(bytes, site.FIRST_BASE),
  encode: value => site.encodeHead(value, site.FIRST_BASE),
  canonical: false
}

export const exchangeTargets = [header, piece, head, row, state] as Target[]

function dotOf (generator: Generator): Dot {
  return { writer: generator.random.pick(['00', '7f', 'ff', generator.hex(1)]).repeat(8), counter: generator.positive() }
}

function vectorOf (generator: Generator): Vector {
  return new Map(generator.list(() => dotOf(generator)).map(({ writer, counter }) => [writer, counter]))
}

function headerOf (generator: Generator): Header {
  const vector = vectorOf(generator)
  const part = (): Vector => intersection(vector, vectorOf(generator))
  const range = [generator.bytes(), generator.bytes()] as const
  return { id: generator.hex(8), name: generator.title(), range, schema: generator.integer(), site: generator.title(), since: part(), vector, horizon: part() }
}

function itemOf (generator: Generator): Item {
  const [key, dots] = [generator.bytes(), generator.list(() => dotOf(generator), 3)]
  if (dots.length === 0 || generator.random.chance(0.2)) return { key, dots, write: null }
  const value = generator.flag() ? generator.bytes() : null
  const ttlMs = value !== null && generator.flag() ? generator.integer() : null
  return { key, dots, write: { index: generator.random.below(dots.length), time: generator.integer(), site: generator.title(), value, ttlMs } }
}

function pieceOf (generator: Generator): Piece {
  return { id: generator.hex(8), number: generator.integer(), isLast: generator.flag(), items: generator.list(() => itemOf(generator)) }
}

function rowOf (generator: Generator): Row {
  const [number, flag] = [() => generator.integer(), () => generator.flag()]
  const kinds = ['put', 'ephemeral', 'expired', 'tombstone'] as const
  const versions = generator.list(() => ({
    ...dotOf(generator), kind: generator.random.pick(kinds), time: number(), site: generator.title(), bytes: number(), at: number(), isOwn: flag(), isShown: flag()
  }), 3)
  return { versions, shown: flag() ? { print: number(), ends: number() } : null, isPending: flag(), isConflict: flag() }
}

function encodeRow (value: Row): Uint8Array {
  const out = new ByteWriter()
  writeRow(out, value)
  return out.finish()
}

function stateOf (generator: Generator): site.Head {
  const [number, flag] = [() => generator.integer(), () => generator.flag()]
  const next = flag() ? { piece: number(), item: number() } : null
  return {
    ...site.firstHead({ line: generator.hex(8), first: number(), done: number() }, number(), number(), generator.bytes()),
    vector: vectorOf(generator),
    audit: flag() ? { keys: number(), deleted: number(), time: number() } : null,
    inbox: flag() ? { id: generator.hex(8), pieces: number(), at: number(), patienceMs: number(), key: generator.bytes(), next } : null
  }
}

function withChecksum (bytes: Uint8Array): Uint8Array {
  if (bytes.length < 4) return bytes
  const result = Uint8Array.from(bytes)
  new DataView(result.buffer).setUint32(bytes.length - 4, crc32c(bytes.subarray(0, -4)))
  return result
}
