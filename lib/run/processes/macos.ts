/** The processes of macOS, from `ps`. If that fails, or prints something unexpected, there is no list. */
import { execFileSync } from 'node:child_process'
import { isNodePath } from '../carrier.ts'
import type { Process, ProcessTable } from './table.ts'

const COLUMNS = ['pid', 'ppid', 'pgid', 'stat', 'lstart', 'command'].flatMap(name => ['-o', `${name}=`])
const ROW = /^ *(\d+) +(\d+) +(\d+) +[^Z ]+ +(.{24}) +(.*)$/gm

function runPs (flags: readonly string[]): string {
  return execFileSync('/bin/ps', ['-axww', ...flags], {
    encoding: 'utf8', env: { LC_ALL: 'C' }, maxBuffer: Infinity, stdio: ['ignore', 'pipe', 'ignore']
  })
}

export function macosTable (ps = runPs): ProcessTable {
  function column (...flags: string[]): Map<string, string> {
    const rows = ps(['-o', 'pid=', ...flags]).matchAll(/^ *(\d+) +(.*)$/gm)
    return new Map(Array.from(rows, ([, pid = '', text = '']) => [pid, text.trimEnd()]))
  }

  function read (): Process[] {
    const rows = ps(COLUMNS).matchAll(ROW)
    // `-E` prints the environment after the arguments.
    const [environments, names] = [column('-E', '-o', 'command='), column('-o', 'ucomm=')]
    return Array.from(rows, ([, pid = '', parent, group, start, command]) => ({
      pid: Number(pid),
      parent: Number(parent),
      session: Number(group),
      id: `${pid} ${start}`,
      words: () => `${command} `,
      environment: () => environments.get(pid) ?? '',
      isNode: () => isNodePath(names.get(pid) ?? '')
    }))
  }

  return {
    list () {
      try {
        const all = read()
        return all.some(({ pid }) => pid === process.pid) ? all : null
      } catch {
        return null
      }
    }
  }
}
