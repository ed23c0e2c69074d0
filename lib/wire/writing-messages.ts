import { readList } from './bytes.ts'
import type { Formats } from './message-format.ts'
import { readWrites, writeWrites } from './message-parts.ts'
import { readId, writeId } from './view.ts'

/** More than the table of origins has rows. */
const OWNERS_MAX = 1024

/** Messages by which writes get to the coordinator, and owners keep their keys. */
export const writing: Formats<'register' | 'submit' | 'withdraw' | 'renew' | 'renewed' | 'silent' | 'noted'> = {
  register: {
    code: 0x21,
    write (writer, { epoch, start }) {
      writer.varint(epoch)
      writer.varint(start)
    },
    read: reader => ({ type: 'register', epoch: reader.varint(), start: reader.varint() })
  },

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

  withdraw: {
    code: 0x23,
    write (writer, { epoch, origin, number }) {
      writer.varint(epoch)
      writer.varint(origin)
      writer.varint(number)
    },
    read: reader => ({ type: 'withdraw', epoch: reader.varint(), origin: reader.varint(), number: reader.varint() })
  },

  renew: {
    code: 0x24,
    write (writer, { epoch, origin, sent, ends }) {
      writer.varint(epoch)
      writer.varint(origin)
      writer.varint(sent)
      writer.flag(ends)
    },
    read: reader => ({
      type: 'renew',
      epoch: reader.varint(),
      origin: reader.varint(),
      sent: reader.varint(),
      ends: reader.flag()
    })
  },

  renewed: {
    code: 0x25,
    write (writer, { node, origin, sent }) {
      writeId(writer, node)
      writer.varint(origin)
      writer.varint(sent)
    },
    read: reader => ({ type: 'renewed', node: readId(reader), origin: reader.varint(), sent: reader.varint() })
  },

  silent: {
    code: 0x26,
    write (writer, { epoch, number, owners }) {
      writer.varint(epoch)
      writer.varint(number)
      writer.varint(owners.length)
      for (const { origin, ms } of owners) {
        writer.varint(origin)
        writer.varint(ms)
      }
    },
    read: reader => ({
      type: 'silent',
      epoch: reader.varint(),
      number: reader.varint(),
      owners: readList(reader, 2, OWNERS_MAX, 'owners', () => ({ origin: reader.varint(), ms: reader.varint() }))
    })
  },

  noted: {
    code: 0x27,
    write (writer, { epoch, number }) {
      writer.varint(epoch)
      writer.varint(number)
    },
    read: reader => ({ type: 'noted', epoch: reader.varint(), number: reader.varint() })
  }
}
