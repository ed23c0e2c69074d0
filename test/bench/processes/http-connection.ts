import { once } from 'node:events'
import { connect } from 'node:net'

/** Resolves when the whole response has arrived, and rejects unless its status is 200. One request at a time. */
export type Post = (body: string) => Promise<void>

/**
 * A keep-alive connection to a server whose responses have a Content-Length. The callers share the CPU with the servers, so the cost of
 * the client of node:http would pull every ratio towards 1.
 */
export async function httpConnection (port: number, path = '/', headerLines = ''): Promise<Post> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1')
  await once(socket, 'connect')
  let waiting: { resolve (): void, reject (error: Error): void } | undefined
  let ended: Error | undefined
  let received = ''
  socket.on('error', error => { ended = error }).on('close', () => {
    ended ??= new Error('the server has closed the connection')
    waiting?.reject(ended)
  })
  socket.on('data', (text: string) => {
    received += text
    const headBytes = received.indexOf('\r\n\r\n') + 4
    if (headBytes < 4) return
    const bodyBytes = /\r\ncontent-length: (\d+)/i.exec(received.slice(0, headBytes))?.[1]
    if (bodyBytes !== undefined && received.length < headBytes + Number(bodyBytes)) return
    if (bodyBytes !== undefined && received.startsWith('HTTP/1.1 200 ')) waiting?.resolve()
    else waiting?.reject(new Error(`the server has answered: ${received}`))
    received = ''
  })
  return body => new Promise((resolve, reject) => {
    if (ended !== undefined) throw ended
    waiting = { resolve, reject }
    socket.write(`POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headerLines}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`)
  })
}
