/** Linux's processes, from `/proc`. Its files are in memory, so they are read synchronously. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { isNodePath } from '../carrier.ts'
import type { Process, ProcessTable } from './table.ts'

/** The errors for a process that has ended, or belongs to another user. */
const UNREADABLE = ['ENOENT', 'ESRCH', 'EACCES', 'EPERM']

/** `'younger'` leaves out the processes that are older than this one, and so cannot descend from it. */
export function linuxTable (scope: 'younger' | 'all'): ProcessTable {
  const own = statOf('self')
  // The `/proc` of another namespace has other numbers.
  if (own?.pid !== process.pid) return { list: () => null }
  const since = scope === 'all' ? 0 : own.start

  function lookup (pid: number): Process | undefined {
    const stat = statOf(pid)
    if (stat === undefined || stat.start < since) return undefined
    return {
      pid,
      parent: stat.parent,
      session: stat.session,
      id: `${pid} ${stat.start}`,
      words: () => read(`${pid}/cmdline`).replaceAll('\0', ' '),
      environment: () => read(`${pid}/environ`),
      isNode: () => isNodePath(orEmpty(() => readlinkSync(`/proc/${pid}/exe`)))
    }
  }

  return { lookup, list: () => readdirSync('/proc').flatMap(name => /^\d+$/.test(name) ? lookup(+name) ?? [] : []) }
}

function statOf (name: number | 'self'): Record<'pid' | 'parent' | 'session' | 'start', number> | undefined {
  const text = read(`${name}/stat`)
  // The executable's name, in brackets, may contain anything.
  const { 0: state, 1: parent, 3: session, 17: threads, 19: start } = text.slice(text.lastIndexOf(')') + 2).split(' ')
  // A process looks like a zombie as soon as its first thread has ended.
  if (start === undefined || (state === 'Z' && Number(threads) <= 1)) return undefined
  return { pid: parseInt(text), parent: Number(parent), session: Number(session), start: Number(start) }
}

function read (path: string): string { return orEmpty(() => readFileSync(`/proc/${path}`, 'utf8')) }

function orEmpty (read: () => string): string {
  try {
    return read()
  } catch (error) {
    if (UNREADABLE.includes((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  }
}
