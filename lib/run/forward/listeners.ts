/** Finds the listening ports in Linux's tables. A trial connection could disturb a program, or fill its log. */
import { endianness } from 'node:os'
import { readProc } from '../open-files.ts'

export type Listening = 'closed' | 'loopback' | 'open'

interface Listener {
  readonly address: string
  readonly port: number
  /** The number of connections that wait to be accepted. */
  readonly backlog: number
}

/** A row in the state LISTEN, whose receive queue counts connections. */
const LISTENER = /: (\w+):(\w{4}) 0+:0000 0A \w+:(\w+) /g
/** The tables print each 32 bits of an address as a number. */
const LOOPBACK = endianness() === 'LE'
  ? /^(0{16}FFFF0000)?\w{6}7F$|^0{24}01000000$/
  : /^(0{20}FFFF)?7F\w{6}$|^0{31}1$/

/** Resolves with null on other systems. */
export async function listeningOn (ports: readonly number[]): Promise<Listening[] | null> {
  const listeners = await readListeners()
  if (listeners === null) return null
  return ports.map(port => {
    const own = listeners.filter(listener => listener.port === port)
    return own.length === 0 ? 'closed' : own.every(({ address }) => LOOPBACK.test(address)) ? 'loopback' : 'open'
  })
}

/** Whether a connection to one of these ports waits to be accepted. Always false on other systems. */
export async function hasBacklog (ports: readonly number[]): Promise<boolean> {
  return (await readListeners() ?? []).some(({ port, backlog }) => ports.includes(port) && backlog > 0)
}

async function readListeners (): Promise<Listener[] | null> {
  const tables = await readProc('net/tcp') + await readProc('net/tcp6')
  if (tables === '') return null
  return Array.from(tables.matchAll(LISTENER), ([, address = '', port = '', backlog = '']) =>
    ({ address, port: parseInt(port, 16), backlog: parseInt(backlog, 16) }))
}
