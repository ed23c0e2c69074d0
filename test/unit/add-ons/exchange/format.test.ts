/** Format 1 of an exchange, byte by byte: what a release has stored or sent stays readable. */
import { readFileSync, writeFileSync } from 'node:fs'
import test from 'tape'
import { decodeHeader, decodePiece, encodeHeader, encodePiece } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { decodeHead, encodeHead, FIRST_BASE, firstHead } from '../../../../lib/add-ons/exchange/model/head.ts'
import { decodeRow, RecordKeys, writeRow } from '../../../../lib/add-ons/exchange/model/records.ts'
import { fingerprintOf } from '../../../../lib/add-ons/exchange/model/row.ts'
import { PREFIX } from '../../../../lib/add-ons/exchange/steps.ts'
import { ByteWriter } from '../../../../lib/wire/bytes.ts'

const FILE = 'spec/vectors/exchange.json'
const bytes = (text: string) => new TextEncoder().encode(text)
const [id, dot, other] = ['0123456789abcdef', { writer: 'aa'.repeat(8), counter: 300 }, { writer: 'bb'.repeat(8), counter: 1 }]
const [vector, since] = [new Map([[dot.writer, 300], [other.writer, 1]]), new Map([[other.writer, 1]])]
const time = 1_700_000_000_000

const header = { id, name: 'calendar', range: [bytes('!c!'), bytes('!c"')] as const, schema: 1, site: 'oslo', since, vector, horizon: since }
const piece = {
  id,
  number: 0,
  isLast: true,
  items: [
    { key: bytes('!c!a'), dots: [other, dot], write: { index: 1, time, site: 'oslo', value: bytes('v'), ttlMs: 1000 } },
    { key: bytes('!c!b'), dots: [dot], write: { index: 0, time, site: 'oslo', value: null, ttlMs: null } },
    { key: bytes('!c!c'), dots: [other], write: null }
  ]
}
const row = {
  versions: [{ ...dot, kind: 'put' as const, time, site: 'oslo', bytes: 1, at: 5000, isOwn: false, isShown: true }],
  shown: { print: fingerprintOf(bytes('v')), ends: 5000 },
  isPending: false,
  isConflict: false
}
const head = {
  ...firstHead({ line: id, first: 17, done: 2 }, time, 4000, bytes('!c!a')),
  vector,
  offset: -3,
  audit: { keys: 200, deleted: 7, time },
  inbox: { id, pieces: 2, at: 3000, patienceMs: 5000, key: bytes('!c!b'), next: { piece: 1, item: 9 } }
}

test('the encoders give the bytes of the test vectors, and the decoders read them', { timeout: 10_000 }, async t => {
  const [out, keys] = [new ByteWriter(), new RecordKeys(PREFIX, 'calendar')]
  writeRow(out, row)
  const made = Object.fromEntries(Object.entries({
    header: encodeHeader(header),
    piece: encodePiece(piece),
    row: out.finish(),
    head: encodeHead(head, FIRST_BASE),
    headKey: keys.head,
    rowKey: keys.row(bytes('!c!a')),
    valueKey: keys.value(dot),
    listKey: keys.listed('ended', 5000, bytes('!c!b'))
  }).map(([name, encoded]) => [name, encoded.toHex()]))
  if (process.env.VECTORS === 'write') writeFileSync(FILE, `${JSON.stringify(made, null, 2)}\n`)
  const stored = JSON.parse(readFileSync(FILE, 'utf8'))
  t.same(made, stored)
  t.same([decodeHeader(Uint8Array.fromHex(stored.header)), decodePiece(Uint8Array.fromHex(stored.piece))], [header, piece])
  t.same([decodeRow(Uint8Array.fromHex(stored.row)), decodeHead(Uint8Array.fromHex(stored.head), FIRST_BASE)], [row, head])
})
