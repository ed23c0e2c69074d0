import type { Message } from '../core/model/messages.ts'
import { encodeGroup } from './group.ts'
import type { Format, Formats } from './message-format.ts'
import { readGroup, readOutline, writeOutline } from './message-parts.ts'

type Heartbeat = Extract<Message, { readonly type: 'heartbeat' }>

/** Messages by which the members of a view hold one log, and leases. */
export const following: Formats<'follow' | 'align' | 'prepare' | 'ack' | 'commit' | 'heartbeat' | 'grant' | 'pace'> = {
  follow: {
    code: 0x11,
    write (writer, { epoch, outline, intact }) {
      writer.varint(epoch)
      writeOutline(writer, outline)
      writer.flag(intact)
    },
    read: reader => ({ type: 'follow', epoch: reader.varint(), outline: readOutline(reader), intact: reader.flag() })
  },

  align: {
    code: 0x12,
    write (writer, message) {
      writer.varint(message.epoch)
      writer.varint(message.common)
      writer.varint(message.commonEpoch)
      writer.varint(message.openEnd)
      writer.varint(message.end)
    },
    read: reader => ({
      type: 'align',
      epoch: reader.varint(),
      common: reader.varint(),
      commonEpoch: reader.varint(),
      openEnd: reader.varint(),
      end: reader.varint()
    })
  },

  prepare: {
    code: 0x13,
    write (writer, { epoch, committed, group }) {
      writer.varint(epoch)
      writer.varint(committed)
      writer.bytes(encodeGroup(group))
    },
    read: reader => ({
      type: 'prepare',
      epoch: reader.varint(),
      committed: reader.varint(),
      group: readGroup(reader)
    })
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

  heartbeat: {
    code: 0x31,
    write (writer, { epoch, sent, applied }) {
      writer.varint(epoch)
      writer.varint(sent)
      writer.varint(applied)
    },
    read: reader => ({ type: 'heartbeat', epoch: reader.varint(), sent: reader.varint(), applied: reader.varint() })
  },

  grant: {
    code: 0x32,
    write (writer, { epoch, sent }) {
      writer.varint(epoch)
      writer.varint(sent)
    },
    read: reader => ({ type: 'grant', epoch: reader.varint(), sent: reader.varint() })
  },

  pace: {
    code: 0x90,
    write (writer, { isDemotable, isLearner, pauseMs, hasSlowDisk }) {
      writer.flag(isDemotable)
      writer.flag(isLearner)
      writer.varint(pauseMs)
      writer.flag(hasSlowDisk)
    },
    read: reader => ({
      type: 'pace',
      isDemotable: reader.flag(),
      isLearner: reader.flag(),
      pauseMs: reader.varint(),
      hasSlowDisk: reader.flag()
    })
  }
}

/** From level 2 on, a heartbeat has the clocks of its sender at its end. */
export const stampedHeartbeat: Format<Heartbeat & Required<Pick<Heartbeat, 'clock'>>> = {
  code: 0x33,
  write (writer, message) {
    following.heartbeat.write(writer, message)
    writer.varint(message.clock.wall)
    writer.varint(message.clock.age)
  },
  read: reader => ({
    type: 'heartbeat',
    epoch: reader.varint(),
    sent: reader.varint(),
    applied: reader.varint(),
    clock: { wall: reader.varint(), age: reader.varint() }
  })
}
