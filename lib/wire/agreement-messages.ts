import type { Message } from '../core/model/messages.ts'
import { denials } from '../core/model/messages.ts'
import type { Format, Formats } from './message-format.ts'
import {
  readDenial,
  readFounding,
  readJoining,
  readLeases,
  readName,
  readProposed,
  readRemovals,
  readSchema,
  writeFounding,
  writeJoining,
  writeLeases,
  writeName,
  writeRemovals
} from './message-parts.ts'
import {
  readId,
  readOptionalView,
  readSortedIds,
  readView,
  writeId,
  writeIds,
  writeOptionalView,
  writeView
} from './view.ts'

/** Messages by which nodes agree on who takes part. */
export const agreement: Formats<
  'status' | 'propose' | 'promise' | 'refuse' | 'accept' | 'accepted' | 'lead' | 'view' | 'deny' | 'schema' | 'rise'
> = {
  status: {
    code: 0x01,
    write (writer, message) {
      writer.varint(message.promised)
      writeOptionalView(writer, message.view)
      writer.varint(message.installed)
      writeIds(writer, message.connected)
      writer.varint(message.minConsensus)
      writer.flag(message.caughtUp)
      writer.flag(message.fit)
      writer.flag(message.founding !== null)
      if (message.founding !== null) writeFounding(writer, message.founding)
      writer.flag(message.joining !== null)
      if (message.joining !== null) writeJoining(writer, message.joining)
      writeRemovals(writer, message.removing)
      writeIds(writer, message.recovering)
    },
    read: reader => ({
      type: 'status',
      promised: reader.varint(),
      view: readOptionalView(reader),
      installed: reader.varint(),
      connected: readSortedIds(reader),
      minConsensus: reader.varint(),
      caughtUp: reader.flag(),
      fit: reader.flag(),
      founding: reader.flag() ? readFounding(reader) : null,
      joining: reader.flag() ? readJoining(reader) : null,
      removing: readRemovals(reader),
      recovering: readSortedIds(reader)
    })
  },

  propose: {
    code: 0x02,
    write (writer, message) {
      writer.varint(message.epoch)
      writer.varint(message.known)
      writeId(writer, message.cluster)
      writeIds(writer, message.members)
      writeIds(writer, message.without)
      writer.flag(message.recover)
    },
    read: reader => ({
      type: 'propose',
      epoch: reader.varint(),
      known: reader.varint(),
      cluster: readId(reader),
      ...readProposed(reader),
      recover: reader.flag()
    })
  },

  promise: {
    code: 0x03,
    write (writer, message) {
      writer.varint(message.epoch)
      writeOptionalView(writer, message.accepted)
      writer.varint(message.known)
      writer.varint(message.installed)
      writer.flag(message.intact)
      writer.flag(message.complete)
      writer.flag(message.caughtUp)
      writer.varint(message.minConsensus)
      writeName(writer, message.end)
      writer.varint(message.base)
      writer.varint(message.committed)
      writeLeases(writer, message.leases)
    },
    read: reader => ({
      type: 'promise',
      epoch: reader.varint(),
      accepted: readOptionalView(reader),
      known: reader.varint(),
      installed: reader.varint(),
      intact: reader.flag(),
      complete: reader.flag(),
      caughtUp: reader.flag(),
      minConsensus: reader.varint(),
      end: readName(reader),
      base: reader.varint(),
      committed: reader.varint(),
      leases: readLeases(reader)
    })
  },

  refuse: {
    code: 0x04,
    write (writer, { epoch }) { writer.varint(epoch) },
    read: reader => ({ type: 'refuse', epoch: reader.varint() })
  },

  accept: {
    code: 0x05,
    write (writer, { view }) { writeView(writer, view) },
    read: reader => ({ type: 'accept', view: readView(reader) })
  },

  accepted: {
    code: 0x06,
    write (writer, { epoch }) { writer.varint(epoch) },
    read: reader => ({ type: 'accepted', epoch: reader.varint() })
  },

  lead: {
    code: 0x07,
    write (writer, { view, waitMs }) {
      writeView(writer, view)
      writer.varint(waitMs)
    },
    read: reader => ({ type: 'lead', view: readView(reader), waitMs: reader.varint() })
  },

  view: {
    code: 0x08,
    write (writer, { view }) { writeView(writer, view) },
    read: reader => ({ type: 'view', view: readView(reader) })
  },

  deny: {
    code: 0x09,
    write (writer, { id, why }) {
      writeId(writer, id)
      writer.u8(denials[why])
    },
    read: reader => ({ type: 'deny', id: readId(reader), why: readDenial(reader) })
  },

  schema: {
    code: 0x0a,
    write (writer, { newest, oldest }) {
      writer.varint(newest)
      writer.varint(oldest)
    },
    read: reader => ({ type: 'schema', ...readSchema(reader) })
  },

  rise: {
    code: 0x0b,
    write (writer, { level }) { writer.varint(level) },
    read: reader => ({ type: 'rise', level: reader.varint() })
  }
}

/** From version 3 on, LEAD names the predecessor where epochs were skipped. */
export const skippingLead: Format<Extract<Message, { readonly type: 'lead' }>> = {
  code: 0x0c,
  write (writer, message) {
    agreement.lead.write(writer, message)
    writer.varint(message.predecessor as number)
  },
  read: reader => ({ ...agreement.lead.read(reader), predecessor: reader.varint() })
}
