import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { load } from '../../../examples/cluster/load.ts'

const timeout = 60_000

const entries = [
  { key: 'a', value: '1' },
  { key: 'café', value: '10 € – "for\nyou" {[' },
  { key: 'é', value: { n: 1.5, list: [1, { x: '}' }], text: '\\' } }
]
const stored = entries.map(({ key, value }) => [key, typeof value === 'string' ? value : JSON.stringify(value)])
const lines = entries.map((entry) => JSON.stringify(entry))
const clean = `${lines.join('\n')}\n`

async function fileOf (t: Test, content: string | Uint8Array): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-load-'))
  t.teardown(async () => { await rm(folder, { recursive: true, force: true }) })
  const file = join(folder, 'entries')
  await writeFile(file, content)
  return file
}

/** Resolves with all that is in a new database then, or with the message of the error. */
async function loaded (t: Test, content: string | Uint8Array): Promise<unknown> {
  const db = new MemoryLevel<string, string>()
  try {
    await load(db, await fileOf(t, content), (err) => ({ message: String(err) }), () => {})
    return await db.iterator().all()
  } catch (err) {
    t.deepEqual(await db.keys().all(), [])
    return (err as Error).message
  }
}

function bigEndian (text: string): Buffer {
  return Buffer.from(text, 'utf16le').swap16()
}

test('load: files as people save them are read as a clean one', { timeout }, async (t) => {
  const files: Record<string, string | Uint8Array> = {
    clean,
    'with a byte-order mark': `\ufeff${clean}`,
    'two with a mark each, one behind the other': `\ufeff${lines[0]}\n\ufeff${lines.slice(1).join('\n')}`,
    'UTF-16': Buffer.from(`\ufeff${clean}`, 'utf16le'),
    'UTF-16, big-endian': bigEndian(`\ufeff${clean}`),
    'lines of Windows': clean.replaceAll('\n', '\r\n'),
    'lines of old Macs': clean.replaceAll('\n', '\r'),
    'no end of the last line': clean.trimEnd(),
    'empty lines and spaces': `\n${lines.join(' \t\n\n ')}\n \n`,
    'a comma after each line': lines.map((line) => `${line},\n`).join(''),
    'an array': JSON.stringify(entries),
    'an array for people, in a file of Windows': `\ufeff${JSON.stringify(entries, null, 2).replaceAll('\n', '\r\n')}\r\n`,
    'an array with a comma at the end': `[${lines.join(',\n')},\n]`
  }
  for (const [name, content] of Object.entries(files)) t.deepEqual(await loaded(t, content), stored, name)
  t.deepEqual(await loaded(t, ''), [], 'an empty file')
  t.deepEqual(await loaded(t, '[]'), [], 'an empty array')
})

test('load: a file that cannot be read is refused with the line and the cause', { timeout }, async (t) => {
  const messages: Array<[content: string | Uint8Array, message: RegExp]> = [
    [Buffer.from(`${lines[0]}\r\n{"key":"b","value":"caf\u00e9"}\r\n`, 'latin1'), /^line 2 is not in UTF-8: save the file in UTF-8/],
    [Buffer.from(clean, 'utf16le'), /^line \d .*: save the file in UTF-8/],
    [Buffer.from('{"key":"a","value":"1"}', 'utf16le'), /^line 1 has a zero byte: save the file in UTF-8/],
    [bigEndian('[{"key":"a","value":"1"}]'), /^line 1 has a zero byte: save the file in UTF-8/],
    [`${lines[0]}\n\0\0\0\0${lines[2]}`, /^line 2 has a zero byte/],
    [Buffer.from(`\ufeff${clean}`, 'utf16le').subarray(0, -1), /^the file is not in UTF-16LE: save the file in UTF-8/],
    [`${lines[0]}\n{"key":"b","value":"2",}\n`, /^line 2 is not JSON: a comma before the last }/],
    [`${lines[0]}\r\n{"key":"b","value":NaN}\r\n`, /^line 2 is not JSON: .*NaN/],
    [`${lines[0]}\n{"key":"b,"value":"2"}\n${lines[2]}\n`, /^line 2 is not JSON: a quote is not closed/],
    [`${lines[0]}\n\n{"key":"b","value":"2"\n${lines[2]}\n`, /^the entry that begins in line 3 does not end/],
    [`[\n${lines[0]},\n${lines[1]}`, /^the array does not end: a part of the file is missing/],
    [`[${lines[0]}]\n${lines[1]}`, /^line 2 comes after the end of the array/],
    ['key,value\na,1\n', /^line 1 is not like \{"key": "...", "value": "..."\}/],
    [`${lines[0]}\r["b", "2"]`, /^line 2 is not like/],
    [`${lines[0]}\n{"key":1,"value":"1"}`, /^line 2 is not like/]
  ]
  for (const [content, message] of messages) {
    const told = String(await loaded(t, content))
    t.match(told, message)
    t.ok(told.endsWith('; nothing was written'))
  }
})

test('load: entries, characters and ends of lines may lie across the pieces that are read', { timeout }, async (t) => {
  const many = Array.from({ length: 3000 }, (_, i) => ({ key: String(i).padStart(4, '0'), value: '€'.repeat(i % 97) }))
  const text = many.map((entry) => JSON.stringify(entry)).join('\r\n')
  const expected = many.map(({ key, value }) => [key, value])
  for (const shift of [0, 1, 2]) {
    t.deepEqual(await loaded(t, ' '.repeat(shift) + text), expected, `UTF-8, ${shift}`)
    t.deepEqual(await loaded(t, Buffer.from(`\ufeff${' '.repeat(shift)}${text}`, 'utf16le')), expected, `UTF-16, ${shift}`)
  }
  t.match(String(await loaded(t, `${text}\r\nx`)), /^line 3001 is not like/)
})
