/** Serves a disk to qemu on a Unix socket, as a network block device with the protocol's old handshake. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { createServer } from 'node:net'
import type { Disks } from './disks.ts'
import { DISK_BYTES } from './disks.ts'
import type { Recorder } from './recording.ts'

const [READ, WRITE, DISCONNECT, FLUSH, WRITE_ZEROES] = [0, 1, 2, 3, 6]
const [HAS_FLAGS, CAN_FLUSH, CAN_WRITE_ZEROES] = [1, 4, 64]
const OLD_HANDSHAKE = 0x420281861253n
const REQUEST_BYTES = 28
/** The magic number of a reply, and the error code 0. */
const SUCCESS = Buffer.from('6744669800000000', 'hex')

export async function serveDisk (path: string, disks: Disks, disk: number, recorder: Recorder): Promise<void> {
  async function serve (socket: Socket): Promise<void> {
    const read = readerOf(socket)
    socket.write(greeting())
    while (true) {
      const request = await read(REQUEST_BYTES)
      const [type, offset, length] = [request.readUInt16BE(6), Number(request.readBigUInt64BE(16)), request.readUInt32BE(24)]
      const reply = (...data: Buffer[]): void => { socket.write(Buffer.concat([SUCCESS, request.subarray(8, 16), ...data])) }
      if (type === DISCONNECT) return
      if (type === READ) {
        reply(disks.read(disk, offset, length))
      } else if (type === WRITE || type === WRITE_ZEROES) {
        const write = { disk, offset, data: type === WRITE ? await read(length) : Buffer.alloc(length) }
        disks.write(write)
        recorder.onWrite(write)
        reply()
      } else if (type === FLUSH) {
        recorder.onFlush(disk, reply)
      } else {
        throw new Error(`The request has the unknown type ${type}`)
      }
    }
  }

  const server = createServer(socket => {
    serve(socket).catch((error: Error) => { console.error(`Disk ${disk}: ${error.message}`) }).finally(() => socket.destroy())
  })
  await once(server.listen(path), 'listening')
}

function greeting (): Buffer {
  const bytes = Buffer.alloc(152)
  bytes.write('NBDMAGIC')
  bytes.writeBigUInt64BE(OLD_HANDSHAKE, 8)
  bytes.writeBigUInt64BE(BigInt(DISK_BYTES), 16)
  bytes.writeUInt32BE(HAS_FLAGS | CAN_FLUSH | CAN_WRITE_ZEROES, 24)
  return bytes
}

function readerOf (socket: Socket): (length: number) => Promise<Buffer> {
  const chunks: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]()
  let rest: Buffer = Buffer.alloc(0)
  return async length => {
    const parts = [rest]
    for (let size = rest.length; size < length;) {
      const chunk = await chunks.next()
      if (chunk.done === true) throw new Error('qemu has closed the connection')
      parts.push(chunk.value)
      size += chunk.value.length
    }
    const all = parts.length === 1 ? rest : Buffer.concat(parts)
    rest = all.subarray(length)
    return all.subarray(0, length)
  }
}
