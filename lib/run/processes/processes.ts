/**
 * Which processes are the program: those in the command's session or with the term's marker, and their descendants.
 * Kills, the stop, the guard and the search for real LevelDBs all ask here. See `spec/run.md`.
 */
import { CHANNEL_VARIABLE } from '../protocol.ts'
import { linuxTable } from './linux.ts'
import { macosTable } from './macos.ts'
import type { Lookup, Process, ProcessTable } from './table.ts'

export function systemTable (scope: 'younger' | 'all' = 'younger'): ProcessTable {
  return process.platform === 'linux' ? linuxTable(scope) : macosTable()
}

export class Processes {
  /** The id of the command's process and session. Undefined before its start, and once the session is empty. */
  session: number | undefined
  readonly #variable: string
  readonly #table: ProcessTable
  /** The ids in the last list. A process stays the program's when its parent ends. */
  #known = new Set<string>()

  constructor (marker: string, table = systemTable()) {
    this.#variable = `${CHANNEL_VARIABLE}=${marker}`
    this.#table = table
  }

  /** Where the system does not list its processes, one entry with a negative `pid` stands for the command's group. */
  list (): Process[] {
    const all = this.#table.list()
    if (all === null) return this.#group()
    const byPid = new Map(all.map(one => [one.pid, one]))
    const found = all.filter(one => this.#includes(one, pid => byPid.get(pid)))
    this.#known = new Set(found.map(({ id }) => id))
    // The number of an empty session may be given to another one.
    if (!found.some(({ session }) => session === this.session) && this.#group().length === 0) this.session = undefined
    return found
  }

  /** Cheaper than `list()`, but always false except on Linux. */
  has (pid: number): boolean {
    const { lookup } = this.#table
    return lookup !== undefined && this.#includes(lookup(pid), lookup)
  }

  /** Repeats until it finds no new process, since one may start another meanwhile. Never throws. */
  kill (): void {
    try {
      for (const killed = new Set<string>(); ;) {
        const rest = this.list().filter(({ id }) => !killed.has(id))
        if (rest.length === 0) break
        for (const { id, pid } of rest) {
          killed.add(id)
          send(pid, 'SIGKILL')
        }
      }
    } catch {
      // The list needs a free descriptor, and the kill of the group does not.
    }
    // This also reaches a child whose parent has forked it and ended during the last list.
    if (this.session !== undefined) send(-this.session, 'SIGKILL')
  }

  #includes (first: Process | undefined, lookup: Lookup): boolean {
    const seen = new Set([process.pid])
    for (let one = first; one !== undefined && !seen.has(one.pid); one = lookup(one.parent)) {
      if (one.session === this.session || this.#known.has(one.id)) return true
      if (one.environment().includes(this.#variable)) return true
      seen.add(one.pid)
    }
    return false
  }

  #group (): Process[] {
    const { session } = this
    if (session === undefined || !send(-session, 0)) return []
    const nothing = (): string => ''
    const isNode = (): boolean => true
    return [{ pid: -session, parent: 0, session, id: 'group', words: nothing, environment: nothing, isNode }]
  }
}

/** Returns false if the process has ended, or belongs to another user. macOS reports a group of zombies as that too. */
export function send (pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal)
  } catch (error) {
    if (['ESRCH', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) return false
    throw error
  }
}
