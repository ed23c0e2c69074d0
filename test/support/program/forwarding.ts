/** A forwarder in the test's own thread, with real sockets on both sides. */
import { once } from 'node:events'
import type { AddressInfo, Server, Socket } from 'node:net'
import { connect, createServer } from 'node:net'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { Forwarder } from '../../../lib/run/forward/forwarder.ts'
import type { Report, Route } from '../../../lib/run/forward/messages.ts'
import { defer } from '../toolkit.ts'

/** One end of a connection, which records what it gets. */
export class End {
  readonly socket: Socket
  /** Resolves with `'end'` or an error's code, whichever comes first. */
  readonly outcome: Promise<string>
  readonly #chunks: Buffer[] = []

  constructor (socket: Socket) {
    this.socket = socket.on('data', (chunk: Buffer) => this.#chunks.push(chunk))
    this.outcome = new Promise(resolve => {
      socket.on('end', () => { resolve('end') }).on('close', () => { resolve('close') })
      socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => { resolve(code) })
    })
  }

  get bytes (): Buffer { return Buffer.concat(this.#chunks) }
  get text (): string { return this.bytes.toString() }
}

/** Resolves with all that the other side has sent, or with the error's code. */
export async function ask (port: number, line: string): Promise<string> {
  let reply = ''
  const socket = connect(port, '127.0.0.1').setEncoding('utf8').on('data', text => { reply += text })
  socket.write(line)
  return await once(socket, 'end').then(() => reply, error => error.code)
}

export interface Program { readonly server: Server, readonly port: number, readonly ends: End[] }

export async function program (t: Test, onEnd: (end: End) => void = () => {}, port = 0, host = '127.0.0.1'): Promise<Program> {
  const ends: End[] = []
  const server = createServer({ allowHalfOpen: true }, socket => {
    ends.push(new End(socket))
    onEnd(ends.at(-1) as End)
  }).listen({ port, host, backlog: 2048 })
  defer(t, () => {
    server.close()
    for (const { socket } of ends) socket.destroy()
  })
  await once(server, 'listening')
  return { server, ends, port: (server.address() as AddressInfo).port }
}

export function routeTo (term: string, port: number | null): Route { return { term, isHere: true, addresses: [], targets: [port], stopMs: 30_000 } }

export interface Front { readonly forwarder: Forwarder, readonly reports: Report[], readonly port: number, call: (host?: string) => End }

export async function front (t: Test, { host = '127.0.0.1', callersMax = 2000 } = {}): Promise<Front> {
  const [port = 0] = await freePorts(1)
  const reports: Report[] = []
  const forwarder = new Forwarder({ forwards: [{ host, port, target: 1 }], callersMax }, report => reports.push(report))
  const sockets: Socket[] = []
  defer(t, () => {
    forwarder.close()
    for (const socket of sockets) socket.destroy()
  })
  await forwarder.listen()
  function call (address = host): End {
    sockets.push(connect({ port, host: address, allowHalfOpen: true, noDelay: true }))
    return new End(sockets.at(-1) as Socket)
  }
  return { forwarder, reports, port, call }
}
