/** As much of Protocol Buffers as etcd's key-value messages need: varints, and fields with a length. */
const varint = 0
const withLength = 2

/** `number` is below 16. */
export function bytesField (number: number, bytes: Buffer): Buffer {
  const head = [number << 3 | withLength]
  let length = bytes.length
  for (; length >= 128; length >>>= 7) head.push(length & 127 | 128)
  head.push(length)
  return Buffer.concat([Buffer.from(head), bytes])
}

/** The first field with this number. */
export function readField (message: Buffer, number: number): Buffer | number | undefined {
  let at = 0
  const next = (): number => {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = message.readUInt8(at++)
      value += (byte & 127) * scale
      if (byte < 128) return value
    }
  }
  while (at < message.length) {
    const tag = next()
    const type = tag & 7
    if (type !== varint && type !== withLength) throw new Error(`a field has the wire type ${type}`)
    const value = next()
    if (tag >>> 3 === number) return type === varint ? value : message.subarray(at, at + value)
    if (type === withLength) at += value
  }
  return undefined
}
