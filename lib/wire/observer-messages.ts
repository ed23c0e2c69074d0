import type { RelayedMessage } from '../core/model/messages.ts'
import type { Format, Formats } from './message-format.ts'
import { readId, writeId } from './view.ts'
import { writing } from './writing-messages.ts'

/** What a member passes on for an observer. */
const relayed: { readonly [T in RelayedMessage['type']]: Format<RelayedMessage> } = {
  register: writing.register,
  submit: writing.submit,
  withdraw: writing.withdraw,
  renew: writing.renew
}

/** Messages between observers and members. */
export const observing: Formats<'readIndex' | 'index' | 'relay' | 'unrelayed'> = {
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

  relay: {
    code: 0x63,
    write (writer, { node, start, message }) {
      writeId(writer, node)
      writer.varint(start)
      const format = relayed[message.type]
      writer.u8(format.code)
      format.write(writer, message)
    },
    read (reader) {
      const [node, start, code] = [readId(reader), reader.varint(), reader.u8()]
      const format = Object.values(relayed).find(format => format.code === code) ?? reader.fail('not to be passed on')
      return { type: 'relay', node, start, message: format.read(reader) }
    }
  },

  unrelayed: {
    code: 0x64,
    write (writer, { node }) { writeId(writer, node) },
    read: reader => ({ type: 'unrelayed', node: readId(reader) })
  }
}
