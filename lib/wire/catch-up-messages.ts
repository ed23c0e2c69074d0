import { noLineage } from '../core/model/lineage.ts'
import type { Message } from '../core/model/messages.ts'
import type { Format, Formats } from './message-format.ts'
import {
  DIGEST_BYTES_MAX,
  readChunk,
  readGroups,
  readKeys,
  readLineage,
  readName,
  readOutline,
  readRows,
  writeChunk,
  writeGroups,
  writeKeys,
  writeLineage,
  writeName,
  writeOutline,
  writeRows
} from './message-parts.ts'

/** Messages by which a node catches up: it gets the end of the log, or a copy of the data, which is then verified. */
export const catchingUp: Formats<
  'fetch' | 'fetched' | 'copy' | 'snapshot' | 'chunk' | 'verify' | 'verifying' | 'digest'
> = {
  fetch: {
    code: 0x41,
    write (writer, { outline }) { writeOutline(writer, outline) },
    read: reader => ({ type: 'fetch', outline: readOutline(reader) })
  },

  fetched: {
    code: 0x42,
    write (writer, message) {
      writer.varint(message.common)
      writer.varint(message.commonEpoch)
      writer.varint(message.committed)
      writer.flag(message.truncated)
      writeGroups(writer, message.groups)
    },
    read: reader => ({
      type: 'fetched',
      common: reader.varint(),
      commonEpoch: reader.varint(),
      committed: reader.varint(),
      truncated: reader.flag(),
      groups: readGroups(reader)
    })
  },

  copy: {
    code: 0x43,
    write (writer, { after, applied }) {
      writer.optionalBytes(after)
      writer.varint(applied)
    },
    read: reader => ({ type: 'copy', after: reader.optionalBytes(), applied: reader.varint() })
  },

  snapshot: {
    code: 0x44,
    write (writer, { base, seeded, rows, keys }) {
      writeName(writer, base)
      writer.flag(seeded)
      writeRows(writer, rows)
      writeKeys(writer, keys)
    },
    read: reader => ({
      type: 'snapshot',
      base: readName(reader),
      seeded: reader.flag(),
      rows: readRows(reader),
      keys: readKeys(reader),
      lineage: noLineage
    })
  },

  chunk: {
    code: 0x45,
    write (writer, message) { writeChunk(writer, message) },
    read: reader => ({ type: 'chunk', ...readChunk(reader) })
  },

  verify: {
    code: 0x46,
    write (writer, { applied }) { writer.varint(applied) },
    read: reader => ({ type: 'verify', applied: reader.varint() })
  },

  verifying: {
    code: 0x47,
    write (writer, { position }) { writer.varint(position) },
    read: reader => ({ type: 'verifying', position: reader.varint() })
  },

  digest: {
    code: 0x48,
    write (writer, { position, digest }) {
      writer.varint(position)
      writer.text(digest)
    },
    read: reader => ({ type: 'digest', position: reader.varint(), digest: reader.text(DIGEST_BYTES_MAX) })
  }
}

/** From level 2 on, a snapshot has the lineage of the log at its end. */
export const stampedSnapshot: Format<Extract<Message, { readonly type: 'snapshot' }>> = {
  code: 0x49,
  write (writer, message) {
    catchingUp.snapshot.write(writer, message)
    writeLineage(writer, message.lineage)
  },
  read: reader => ({ ...catchingUp.snapshot.read(reader), lineage: readLineage(reader) })
}
