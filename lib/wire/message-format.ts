import type { ByteWriter } from './bytes.ts'
import type { Codec, ValueOf } from './codec.ts'
import { constant, struct } from './codec.ts'

/** The encoding of one message type: its code, and then its fields. See `spec/wire.md`, "Messages". */
export interface Format<M> extends Codec<M> {
  readonly code: number
}

/** The format of exactly `M`. The compiler checks the parameters of a property strictly, unlike those of a method. */
export type ExactFormat<M> = Format<M> & { readonly write: (writer: ByteWriter, message: M) => void }

/** The formats of these types of a union of messages, by their names. */
export type Formats<M extends { readonly type: string }, Type extends M['type'] = M['type']> = {
  readonly [T in Type]: ExactFormat<Extract<M, { readonly type: T }>>
}

/** The fields are encoded in the order in which they are declared. */
export function message<Type extends string, Fields extends Record<string, Codec<any>>> (
  type: Type, code: number, fields: Fields
): Format<{ readonly type: Type } & { readonly [Name in keyof Fields]: ValueOf<Fields[Name]> }> {
  return { code, ...struct({ type: constant(type), ...fields }) as Codec<any> }
}

/** One of these messages, after its code. Any other code is refused with `reason`. */
export function anyOf<M extends { readonly type: string }> (formats: Formats<M>, reason: string): Codec<M> {
  const byType = formats as unknown as Record<M['type'], Format<M>>
  const byCode = new Map(Object.values<Format<M>>(byType).map(format => [format.code, format]))
  return {
    write (writer, value) {
      const format = byType[value.type as M['type']]
      writer.u8(format.code)
      format.write(writer, value)
    },
    read: reader => (byCode.get(reader.u8()) ?? reader.fail(reason)).read(reader)
  }
}
