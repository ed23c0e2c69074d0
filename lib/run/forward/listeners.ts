/** Finds the listening ports in Linux's tables. A trial connection could disturb a program, or fill its log. */
import { endianness } from 'node:os'
import { readProc } from '../open-files.ts'

export type Listening = 'closed' | 'loopback' | 'open'

/** The tables print each 32 bits of an address as a number. */
const LOOPBACK = endianness() === 'LE'
  ? /^(0{16}FFFF0000)?\w{6}7F$|^0{24}01000000$/
  : /^(0{20}FFFF)?7F\w{6}$|^0{31}1$/

/** Resolves with null on other systems. */
export async function listeningOn (ports: readonly number[]): Promise<Listening[] | null> {
  const tables = await readProc('net/tcp') + await readProc('net/tcp6')
  if (tables === '') return null
  const listeners = [...tables.matchAll(/: (\w+):(\w{4}) 0+:0000 0A /g)]
  return ports.map(port => {
    const addresses = listeners.flatMap(([, address = '', hex = '']) => parseInt(hex, 16) === port ? [address] : [])
    return addresses.length === 0 ? 'closed' : addresses.every(address => LOOPBACK.test(address)) ? 'loopback' : 'open'
  })
}
