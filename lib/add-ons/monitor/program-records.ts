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
  pin: `${CATALOG}pin`,
  stop: `${CATALOG}stopped`,
  move: `${STATE}move`,
  /** Exists for a few seconds from `program start`, in which the machines queue for the lock again. */
  start: `${STATE}start`,
  term: `${STATE}term`,
  /** An ephemeral key with the term to which that member forwards new callers. */
  forwarder: (id: string): string => `${STATE}forwarder/${id}`,
  /** An ephemeral key of each supervisor that queues for the lock. Empty, or `BLOCKED`. */
  supervisor: (id: string): string => `${STATE}supervisor/${id}`
} as const

/** Something on that machine's disk is in the way of one of the cluster's directories. */
export const BLOCKED = 'blocked'

/** The default of `--stop-timeout`, which a supervisor of 2.0.0 always has, and its limit. */
export const STOP_MS = 30_000
export const STOP_MS_MAX = 24 * 3600_000

/** Written through the fence, so a former active machine cannot overwrite it. It has no full path and no key. */
export interface TermRecord {
  /** The id and name of the member. */
  readonly id: string
  readonly name: string
  /** The lock's fencing token, plus one for each `program restart` under that lock. */
  readonly token: number
  readonly state: 'starting' | 'running' | 'stopping' | 'stopped' | 'failed'
  /** The check that keeps the state `starting`; empty if there is none. */
  readonly problem: string
  /** Whether that problem is more than a part of the start. It is no state, since 2.0.0 would hold all callers. */
  readonly isUnhealthy: boolean
  /** Whether the program has passed its health check only in its first seconds so far. */
  readonly isOnProbation: boolean
  /** Whether the program has answered its latest health check with 429. */
  readonly isRateLimited: boolean
  /** Whether forwarded callers wait for the program's first passed health check. */
  readonly holdsCallers: boolean
  /** Whether a program was unhealthy, or was ended by a check, and none has run since, on any machine. */
  readonly awaitsRecovery: boolean
  /** The number of terms, on any machine, that end with a failing status. Ten minutes of running reset it. */
  readonly failingTerms: number
  /** The time from the latest good start, on any machine, to its first passed health check; 0 if unknown. */
  readonly startMs: number
  /** The `--stop-timeout` of that machine. */
  readonly stopMs: number
  /** The token of the latest term, on any machine, whose program has outlasted that limit; -1 if there is none. */
  readonly killedTerm: number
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
  /** The `--local` flags of that machine, without the leading part of each path. */
  readonly local: readonly string[]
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

/** While this record exists, no machine starts the program, and scripts may run. */
export interface Stop {
  /** The time of `program stop`, by that command's clock. */
  readonly at: number
  /** The number of scripts that have begun since. */
  readonly scripts: number
  /** The scripts that have begun and not succeeded, the latest last. */
  readonly unfinished: readonly ScriptRun[]
  /** Whether `export --in-place` has begun to give the data to a plain program. */
  readonly isExported: boolean
}

/** Why nothing runs on the cluster's data after that. */
export const AFTER_EXPORT = "'export --in-place' has exported the data, so a plain program may have later writes. " +
  "To return to the cluster's data without those, stop that program, and run 'quorum-level program start NODE --force'"

export interface ScriptRun {
  /** The id and name of the member. */
  readonly id: string
  readonly name: string
  /** A hash of the command, whose words may be secret. */
  readonly hash: string
  /** How it has ended. Empty while it runs, and if its term was lost. */
  readonly exit: string
}

/** Ends the one term with this token, so a late or repeated request cannot end another. */
export interface Move {
  readonly term: number
  /** The name of the next machine; empty for a restart. */
  readonly to: string
}

export interface ProgramRecords {
  readonly stop: Stop | null
  readonly move: Move | null
  /** Whether `program start` has just been given. */
  readonly isStarting: boolean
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
  problem: '',
  isUnhealthy: false,
  isOnProbation: false,
  isRateLimited: false,
  holdsCallers: false,
  awaitsRecovery: false,
  failingTerms: 0,
  startMs: 0,
  stopMs: STOP_MS,
  killedTerm: -1,
  isUnused: false,
  failures: 0,
  exit: '',
  events: [],
  forwards: [],
  local: [],
  isLoopbackOnly: false
}

export async function readProgramRecords (db: AnyLevel): Promise<ProgramRecords> {
  const below = (type: string): object => ({ gt: `${CATALOG}${type}/`, lt: `${CATALOG}${type}0`, ...UTF8 })
  const names = ['term', 'pin', 'stop', 'move', 'start'] as const
  const [[term, pin, stop, move, start], declared, stored] = await Promise.all([
    db.getMany<string, string>(names.map(name => programKeys[name]), UTF8),
    db.iterator<string, string>(below('declared')).all(),
    db.keys<string>(below('file')).all()
  ])
  const keys = [...declared.flatMap(([key, kind]) => kind === 'file' ? [key] : []), ...stored]
  return {
    stop: stop === undefined ? null : parseStop(stop),
    move: move === undefined ? null : parseMove(move),
    isStarting: start !== undefined,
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

/** Any text stops the program. */
export function parseStop (text: string): Stop {
  const json = jsonOf(text)
  const unfinished = listOf(json?.unfinished).map(one => conformTo({ id: '', name: '', hash: '', exit: '' }, one))
  return { ...conformTo({ at: 0, scripts: 0, isExported: false }, json), unfinished }
}

/** An unreadable move names no term. */
export function parseMove (text: string): Move { return conformTo({ term: -1, to: '' }, jsonOf(text)) }

/** A machine that dies cannot record the end of its script, so that runs only while the machine holds the lock. */
export function runningScript (stop: Stop | null, holder: string | undefined): ScriptRun | undefined {
  const last = stop?.unfinished.at(-1)
  return last?.exit === '' && last.id === holder ? last : undefined
}

export function parseTerm (text: string): TermRecord {
  const json = jsonOf(text)
  const events = listOf(json?.events).map(one => conformTo({ at: 0, text: '' }, one))
  const forwards = listOf(json?.forwards).map(one => conformTo({ port: 0, target: 0, isLoopback: false }, one))
    .filter(({ target }) => Number.isInteger(target) && target >= 1 && target <= 65_535)
  const record = conformTo(noTerm, json)
  const stopMs = record.stopMs > 0 && record.stopMs <= STOP_MS_MAX ? record.stopMs : STOP_MS
  return { ...record, stopMs, events, forwards, local: listOf(json?.local).map(String) }
}

/** Whether the record shows no end. The term may still be over, if it was lost. */
export function isUnfinished ({ state }: TermRecord): boolean {
  return state === 'starting' || state === 'running' || state === 'stopping'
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
