import { isUtf8 } from 'node:buffer'
import test from 'tape'
import { escapeBytes, parseBytes } from '../../../../lib/add-ons/data-page/client/byte-text.ts'
import { indentJson } from '../../../../lib/add-ons/data-page/client/indent-json.ts'
import { readLines } from '../../../../lib/add-ons/data-page/client/read-lines.ts'
import { shortenKeys } from '../../../../lib/add-ons/data-page/client/shorten-keys.ts'

const timeout = 20_000

test('the text of any key is printable, and leads back to its bytes', { timeout }, async (t) => {
  const parts = [...['', ' ', '\\', 'x41', '\n', '\0', 'ö', '😀', '\ufeff', '\u202e', '\u00a0'].map(text => Buffer.from(text)), Buffer.of(0xff), Buffer.of(0xc3)]
  const keys = parts.flatMap(a => parts.flatMap(b => parts.map(c => Buffer.concat([a, b, c]))))
  t.deepEqual(keys.filter(key => {
    const base64 = key.toString('base64')
    const text = escapeBytes(isUtf8(key) ? key.toString() : { base64 })
    return !/^[ -~ö😀]*$/u.test(text) || parseBytes(text).base64 !== base64
  }), [])
  for (const text of ['\\', 'a\\n', '\\x4']) t.throws(() => parseBytes(text), /Write a byte like/, text)
})

test('long keys are shortened, and still differ', { timeout }, async (t) => {
  const run = '😀'.repeat(300)
  const keys = [run, `${run}a`, `${run}a${run}`, `${run}a${run}1${run}`, `${run}a${run}2${run}`, `${run}b${run}`, 'short'].sort()
  const labels = shortenKeys(keys)
  t.equal(new Set(labels).size, keys.length)
  t.ok(labels.every(label => [...label].length <= 200 && !/\p{Surrogate}/u.test(label)))
  t.equal(labels[0], 'short')
})

test('a reply is cancelled after a whole line, and a broken one is never taken for a page', { timeout }, async (t) => {
  let cancelled = 0
  const read = (text: string, bytesMax: number) => readLines(new ReadableStream({
    start (controller) {
      for (const byte of Buffer.from(text)) controller.enqueue(Uint8Array.of(byte))
      controller.close()
    },
    cancel () { cancelled++ }
  }), bytesMax)
  const entries = '\n{"key":"ö"}\n{"key":"b"}\n'
  t.deepEqual(await read(`${entries}{"end":{}}\n`, Infinity), [{ key: 'ö' }, { key: 'b' }, { end: {} }])
  for (const bytesMax of [1, 20]) t.deepEqual(await read(entries, bytesMax), [{ key: 'ö' }, { end: { isCut: true } }])
  t.equal(cancelled, 2)
  t.deepEqual(await read('{"error":{}}\n', 1), [{ error: {} }])
  t.equal(await read(entries, 100).catch((error: Error) => error.message), 'the reply was cut')
})

test('JSON is indented, and only its whitespace changes', { timeout }, async (t) => {
  const leaves = [null, -1.5e30, '', ' a,b: {["\\', '\\', '\n', [], {}]
  const values = leaves.flatMap(a => leaves.flatMap(b => [[a, b], { ' :': a, b: [b, { a }] }]))
  for (const spaces of [0, '\t']) {
    t.deepEqual(values.map(value => indentJson(JSON.stringify(value, null, spaces))), values.map(value => JSON.stringify(value, null, 2)))
  }
  t.equal(indentJson(' {"b":12345678901234567890,"1":1.0,"b":[ ]}\n'), '{\n  "b": 12345678901234567890,\n  "1": 1.0,\n  "b": []\n}')
  t.deepEqual(['', '1', '"a"', 'null', '{"a":', '[a]'].map(indentJson), Array(6).fill(null))
  t.ok((indentJson('['.repeat(30_000) + ']'.repeat(30_000))?.length ?? 0) < 2 ** 22, 'deep nesting stays small')
})
