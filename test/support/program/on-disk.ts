/** For the commands that change a program's directories: what those hold, and a kill at a chosen step. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Machine } from './machines.ts'

/** The hashes of the files that hold data. */
export function tablesOf (path: string): Record<string, string> {
  return Object.fromEntries(readdirSync(path).filter(name => /\.(ldb|log)$|^MANIFEST/.test(name))
    .map(name => [name, createHash('sha256').update(readFileSync(join(path, name))).digest('hex')]))
}

/** Kills the command before its Nth change of a file, or opening of a database. */
export function killer (machine: Machine, step: number, calls = ['rename', 'rm', 'mkdir']): { env: object } {
  const file = join(machine.home, '..', 'kill.cjs')
  writeFileSync(file, `
    let left = ${step}
    const count = (owner, name) => {
      const real = owner[name]
      owner[name] = function (...args) { if (--left === 0) process.kill(process.pid, 'SIGKILL'); return real.apply(this, args) }
    }
    for (const name of ${JSON.stringify(calls)}) count(require('node:fs/promises'), name)
    require('node:module').syncBuiltinESMExports()
    for (const name of ['_open', '_close']) count(require('classic-level').ClassicLevel.prototype, name)`)
  return { env: { NODE_OPTIONS: `--require ${file}`, TMPDIR: join(machine.home, '..') } }
}
