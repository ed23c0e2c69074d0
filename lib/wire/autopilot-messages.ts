import { EXPULSIONS_MAX } from '../core/model/autopilot.ts'
import { WireError } from './bytes.ts'
import type { Formats } from './message-format.ts'
import { readId, writeId } from './view.ts'

export const autopilot: Formats<'autopilot'> = {
  autopilot: {
    code: 0xa0,
    write (writer, { members, closing, expulsions }) {
      writer.varint(members)
      writer.flag(closing)
      writer.varint(expulsions.length)
      for (const { id, epoch } of expulsions) {
        writeId(writer, id)
        writer.varint(epoch)
      }
    },
    read (reader) {
      const [members, closing, length] = [reader.varint(), reader.flag(), reader.varint()]
      if (length > EXPULSIONS_MAX) throw new WireError('too many expulsions')
      const expulsions = Array.from({ length }, () => ({ id: readId(reader), epoch: reader.varint() }))
      return { type: 'autopilot', members, closing, expulsions }
    }
  }
}
