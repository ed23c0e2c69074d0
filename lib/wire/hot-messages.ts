// The messages on the path of each write or read, and CHUNK with its many entries. They are written out by hand,
// because `message()` takes several times as long for each field.
import { compareBytes } from '../base/bytes.ts'
import type { Message, SubmissionKind, SubmittedWrite } from '../core/model/messages.ts'
import { submissionKinds } from '../core/model/messages.ts'
import type { ByteReader, ByteWriter } from './bytes.ts'
import { KEY_BYTES_MAX, readKey } from './group.ts'
import type { Formats } from './message-format.ts'
import { group } from './message-parts.ts'
import { checkOperations, OPERATIONS_MAX } from './operations.ts'
import { readReads, writeReads } from './read-set.ts'

type Chunk = Extract<Message, { type: 'chunk' }>

/** The wire codes of a write with an idempotency key (`KEYED`), or with a read set or ephemeral keys (`SPECIAL`). */
const KEYED = 3
const SPECIAL = 4

export const hot: Formats<Message, 'submit' | 'prepare' | 'ack' | 'commit' | 'readIndex' | 'index' | 'chunk'> = {
  submit: {
    code: 0x22,
    write (writer, { epoch, origin, first, writes }) {
      writer.varint(epoch)
      writer.varint(origin)
      writer.varint(first)
      writeWrites(writer, writes)
    },
    read: reader => ({
      type: 'submit',
      epoch: reader.varint(),
      origin: reader.varint(),
      first: reader.varint(),
      writes: readWrites(reader)
    })
  },

  prepare: {
    code: 0x13,
    write (writer, message) {
      writer.varint(message.epoch)
      writer.varint(message.committed)
      group.write(writer, message.group)
    },
    read: reader => ({ type: 'prepare', epoch: reader.varint(), committed: reader.varint(), group: group.read(reader) })
  },

  ack: {
    code: 0x14,
    write (writer, { epoch, end, installed }) {
      writer.varint(epoch)
      writer.varint(end)
      writer.flag(installed)
    },
    read: reader => ({ type: 'ack', epoch: reader.varint(), end: reader.varint(), installed: reader.flag() })
  },

  commit: {
    code: 0x15,
    write (writer, { epoch, committed }) {
      writer.varint(epoch)
      writer.varint(committed)
    },
    read: reader => ({ type: 'commit', epoch: reader.varint(), committed: reader.varint() })
  },

  readIndex: {
    code: 0x61,
    write (writer, { number }) { writer.varint(number) },
    read: reader => ({ type: 'readIndex', number: reader.varint() })
  },

  index: {
    code: 0x62,
    write (writer, { number, position }) {
      writer.varint(number)
      writer.varint(position)
    },
    read: reader => ({ type: 'index', number: reader.varint(), position: reader.varint() })
  },

  chunk: { code: 0x45, write: writeChunk, read: readChunk }
}

function writeChunk (writer: ByteWriter, { after, through, applied, high, left, entries }: Chunk): void {
  writer.bytes(after)
  writer.optionalBytes(through)
  writer.varint(applied)
  writer.varint(high)
  writer.varint(left)
  writer.varint(entries.length)
  for (const [key, value] of entries) {
    writer.bytes(key)
    writer.bytes(value)
  }
}

function readChunk (reader: ByteReader): Chunk {
  const after = reader.bytes()
  const through = reader.optionalBytes()
  const applied = reader.varint()
  const high = reader.varint()
  const left = reader.varint()
  if (through !== null && compareBytes(through, after) <= 0) reader.fail('an empty range of keys')

  const count = reader.count(2)
  // Small entries take much more memory once decoded.
  if (count > OPERATIONS_MAX) reader.fail('too many entries')
  const entries: Array<[Uint8Array, Uint8Array]> = []
  let previous = after
  for (let i = 0; i < count; i++) {
    const key = reader.bytes()
    // An empty `after` means the very beginning, which includes the empty key.
    const isFirstOfAll = i === 0 && key.length === 0 && after.length === 0
    if (!isFirstOfAll && compareBytes(key, previous) <= 0) reader.fail('keys out of order')
    entries.push([key, reader.bytes()])
    previous = key
  }
  if (through !== null && compareBytes(previous, through) > 0) reader.fail('keys beyond the range')
  return { type: 'chunk', after, through, applied, high, left, entries }
}

function writeWrites (writer: ByteWriter, writes: readonly SubmittedWrite[]): void {
  writer.varint(writes.length)
  for (const { kind, body, key = '', reads, sessionMs } of writes) {
    const isSpecial = reads !== undefined || sessionMs !== undefined
    writer.u8(isSpecial ? SPECIAL : key === '' ? submissionKinds[kind] : KEYED)
    if (isSpecial) {
      writer.flag(reads !== undefined)
      if (reads !== undefined) writeReads(writer, reads)
      writer.flag(sessionMs !== undefined)
      if (sessionMs !== undefined) writer.varint(sessionMs)
    }
    if (isSpecial || key !== '') writer.text(key)
    writer.bytes(body)
  }
}

function readWrites (reader: ByteReader): SubmittedWrite[] {
  const count = reader.count(2)
  const writes: SubmittedWrite[] = []
  for (let i = 0; i < count; i++) {
    const code = reader.u8()
    const kind = code === KEYED || code === SPECIAL ? 'write' : kindOf(reader, code)
    const reads = code === SPECIAL && reader.flag() ? { reads: readReads(reader) } : {}
    const owns = code === SPECIAL && reader.flag() ? { sessionMs: reader.varint() } : {}
    const key = code === KEYED ? readKey(reader) : code === SPECIAL ? reader.text(KEY_BYTES_MAX) : ''
    const body = reader.bytes()
    const count = checkOperations(body, reader)
    if (kind === 'seeded' && count > 0) reader.fail('a mark with operations')
    writes.push(code === SPECIAL ? { body, kind, key, ...reads, ...owns } : { body, kind, key })
  }
  return writes
}

function kindOf (reader: ByteReader, code: number): SubmissionKind {
  for (const kind of Object.keys(submissionKinds) as SubmissionKind[]) {
    if (submissionKinds[kind] === code) return kind
  }
  return reader.fail('unknown kind of submission')
}
