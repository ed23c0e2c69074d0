import { readFileSync } from 'node:fs'
import test from 'tape'
import { ContentWriter, readContent } from '../../../../lib/add-ons/archive/content.ts'
import type { FileHeader } from '../../../../lib/add-ons/archive/content.ts'
import type { ArchiveFile } from '../../../../lib/add-ons/archive/names.ts'
import { nameFile, readName } from '../../../../lib/add-ons/archive/names.ts'
import { seal, unseal } from '../../../../lib/add-ons/folders/seal.ts'
import type { Operation } from '../../../../lib/wire/operations.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'

const timeout = 30_000

interface TextOperation { type: 'put' | 'del', key: string, value?: string, lasts?: number | 'owned' }

interface Vector {
  name: string
  key: string | null
  file: ArchiveFile
  head: FileHeader
  writes: Array<{ number: number, time: number, key: string, operations: TextOperation[] }>
  hex: string
}

const vectors = JSON.parse(readFileSync('spec/vectors/archive.json', 'utf8')) as Vector[]
const keyOf = ({ key }: Vector): Uint8Array | null => key === null ? null : Buffer.from(key, 'hex')

function toText (operation: Operation): TextOperation {
  const key = Buffer.from(operation.key).toString('latin1')
  return operation.type === 'put' ? { ...operation, key, value: Buffer.from(operation.value).toString() } : { type: 'del', key }
}

function toBytes ({ type, key, value = '', lasts }: TextOperation): Operation {
  return type === 'del' ? { type, key: Buffer.from(key, 'latin1') } : { type, key: Buffer.from(key, 'latin1'), value: Buffer.from(value), ...lasts === undefined ? {} : { lasts } }
}

for (const vector of vectors) {
  test(`what was written stays readable: ${vector.name}`, { timeout }, async (t) => {
    const { file, head, writes } = vector
    t.deepEqual(readName(file.name), file)
    t.deepEqual(nameFile(file), file)
    const read = readContent(file.name, await unseal(file.name, Buffer.from(vector.hex, 'hex'), keyOf(vector)))
    t.deepEqual(read.head, head)
    t.deepEqual(read.writes.map(write => ({ ...write, operations: [...write.operations].map(toText) })), writes)

    const writer = new ContentWriter()
    for (const { number, time, key, operations } of writes) writer.add(number, time, key, encodeOperations(operations.map(toBytes)))
    t.equal(writer.format, Buffer.from(vector.hex, 'hex')[3], 'the format')
    const again = await unseal(file.name, await seal(file.name, writer.finish(head), keyOf(vector)), keyOf(vector))
    t.deepEqual(readContent(file.name, again).head, head)
  })
}

test('no changed byte, and no other name, passes', { timeout }, async (t) => {
  const { file: { name }, hex } = vectors[0] as Vector
  const bytes = Buffer.from(hex, 'hex')
  for (let i = 0; i < bytes.length; i++) {
    const changed = Buffer.from(bytes)
    changed[i] = (changed[i] as number) ^ 4
    const result = await unseal(name, changed, null).then(() => 'passed', (error: { code: string }) => error.code)
    if (result !== 'LEVEL_ARCHIVE_DAMAGED') t.fail(`byte ${i}: ${result}`)
  }
  for (let length = 0; length < bytes.length; length++) {
    const result = await unseal(name, bytes.subarray(0, length), null).then(() => 'passed', (error: { code: string }) => error.code)
    if (result !== 'LEVEL_ARCHIVE_DAMAGED') t.fail(`${length} bytes: ${result}`)
  }
  t.equal(await unseal(name.replace('300', '301'), bytes, null).then(() => 'passed', (error: { code: string }) => error.code), 'LEVEL_ARCHIVE_DAMAGED')
})

test('other names are passed over', { timeout }, async (t) => {
  const { file: { name } } = vectors[0] as Vector
  for (const other of ['', 'notes.txt', `.${name}.part`, name.replace('.log.', '.later.'), name.replace('.qla', ' (1).qla'), `${name}.tmp`]) t.equal(readName(other), null, other)
})
