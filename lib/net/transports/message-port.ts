import type { Duplex } from 'node:stream'
import { isBytes } from '../../base/bytes.ts'
import type { Transport } from '../transport.ts'
import { MessageStream } from './message-stream.ts'

export type { Transport }

/** The required subset of a MessagePort, from a browser or `node:worker_threads`. */
export interface MessagePortLike {
  /** Messages are numbers, strings, null, and `Uint8Array`s whose memory is handed over. */
  postMessage (message: any, transfer: any[]): void
  start (): void
  close (): void
  addEventListener (type: 'message' | 'messageerror' | 'close', listener: (event: any) => void): void
}

/** A destroyed stream's last message, because some browsers do not report that the other port closed. */
const destroyed = 'destroyed'

/**
 * For the option `transport`: dials over MessagePorts. `connect` returns a port whose other end the addressed node
 * passes to `messagePortStream()`. It rejects or throws if there is no such node.
 */
export function messagePortTransport (
  connect: (port: number, host: string) => MessagePortLike | Promise<MessagePortLike>
): Transport {
  if (typeof connect !== 'function') {
    throw new TypeError("The first argument 'connect' must be a function of port and host that returns a MessagePort")
  }
  return async (port, host) => messagePortStream(await connect(port, host))
}

/**
 * A stream of bytes over a MessagePort, which no other code may use. Both sides must be such streams. Fails if the
 * other one is destroyed, or if the port is closed, before both sides have ended. Where ports have no `close` event, it
 * does not notice that a worker or a tab was killed.
 */
export function messagePortStream (port: MessagePortLike): Duplex {
  const stream = new MessageStream({
    send (message) { port.postMessage(message, isBytes(message) ? [message.buffer] : []) },
    close (isClean) {
      if (!isClean) port.postMessage(destroyed, [])
      port.close()
    }
  })

  stream.socket = port
  port.addEventListener('message', ({ data }) => {
    if (data === destroyed) stream.lose(new Error('The other end of the MessagePort was destroyed'))
    else stream.receive(data)
  })
  port.addEventListener('messageerror', () => {
    stream.destroy(new Error('A message of the MessagePort cannot be read'))
  })
  port.addEventListener('close', () => { stream.lose(new Error('The MessagePort was closed')) })
  port.start()
  stream.open()
  return stream
}
