/** The records that the supervisors of `quorum-level run` write, and that any member reads. See `spec/run.md`. */
import type { AnyLevel } from '../../base/any-level.ts'
import { conformTo } from './conform.ts'
import type { Told } from './event-log.ts'

/** The lock that the active supervisor holds. It is the same in every version. */
export const PROGRAM_LOCK = 'quorum-level run'
export const UTF8 = { keyEncoding: 'utf8', valueEncoding: 'utf8' } as const

const [CATALOG, STATE] = ['!quorum-level.run!', '!quorum-level.program!']

export const programKeys = {
  adopted: `${CATALOG}id`,
  /** In the catalog, because 1.2.0 does not start the program while that has a record that it does not know. */
  pin: `${CATALOG}pin`,
  term: `${STATE}term`,
  /** An ephemeral key of each supervisor that queues for the lock, unless it is of 1.2.0. */
  supervisor: (id: string): string => `${STATE}supervisor/${id}`
} as const

/** Written through the fence, so a former active machine cannot overwrite it. It has no path and no key. */
export interface TermRecord {
  /** The id and name of the member. */
  readonly id: string
  readonly name: string
  /** The lock's fencing token. */
  readonly token: number
  readonly state: 'starting' | 'running' | 'stopping' | 'stopped' | 'failed'
  /** Whether the program has run for a minute without opening a replicated directory. */
  readonly isUnused: boolean
  /** The number of terms that have failed in a row, on any machine. A minute of running resets it. */
  readonly failures: number
  /** Where and how the last of those terms ended. */
  readonly exit: string
  /** The latest starts and ends, of all terms. */
  readonly events: readonly Told[]
  /** The `--forward` flags of that machine. */
  readonly forwards: readonly ForwardRecord[]
  /** Whether forwarded callers from other machines cannot reach the program, which listens only on loopback. */
  readonly isLoopbackOnly: boolean
}

export interface ForwardRecord {
  readonly port: number
  /** The program's port. */
  readonly target: number
  /** Whether `port` takes callers only on loopback. */
  readonly isLoopback: boolean
}

/** Only this member may run the program, because it alone has these files. */
export interface Pin {
  readonly id: string
  readonly name: string
  /** Real paths. `FOLDER/*` stands for all below a folder. */
  readonly paths: readonly string[]
}

export interface ProgramRecords {
  readonly term: TermRecord | null
  readonly pin: Pin | null
  /** The names of the replicated files. */
  readonly files: readonly string[]
}

export const noTerm: TermRecord = {
  id: '',
  name: '',
  token: 0,
  state: 'stopped',
  isUnused: false,
  failures: 0,
  exit: '',
  events: [],
  forwards: [],
  isLoopbackOnly: false
}

export async function readProgramRecords (db: AnyLevel): Promise<ProgramRecords> {
  const below = (type: string): object => ({ gt: `${CATALOG}${type}/`, lt: `${CATALOG}${type}0`, ...UTF8 })
  const [[term, pin], declared, stored] = await Promise.all([
    db.getMany<string, string>([programKeys.term, programKeys.pin], UTF8),
    db.iterator<string, string>(below('declared')).all(),
    db.keys<string>(below('file')).all()
  ])
  const keys = [...declared.flatMap(([key, kind]) => kind === 'file' ? [key] : []), ...stored]
  return {
    term: term === undefined ? null : parseTerm(term),
    pin: pin === undefined ? null : parsePin(pin),
    files: [...new Set(keys.map(key => key.slice(key.indexOf('/') + 1)))]
  }
}

/** An unreadable pin names no member, so the program runs nowhere until an operator removes it. */
export function parsePin (text: string): Pin {
  const json = jsonOf(text)
  return { ...conformTo({ id: '', name: 'an unknown machine' }, json), paths: listOf(json?.paths).map(String) }
}

export function parseTerm (text: string): TermRecord {
  const json = jsonOf(text)
  const events = listOf(json?.events).map(one => conformTo({ at: 0, text: '' }, one))
  const forwards = listOf(json?.forwards).map(one => conformTo({ port: 0, target: 0, isLoopback: false }, one))
    .filter(({ target }) => Number.isInteger(target) && target >= 1 && target <= 65_535)
  return { ...conformTo(noTerm, json), events, forwards }
}

/** The admin token can write these keys, and a typing error must not end every supervisor. */
function jsonOf (text: string): Record<string, unknown> | null {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

function listOf (value: unknown): unknown[] { return Array.isArray(value) ? value : [] }
