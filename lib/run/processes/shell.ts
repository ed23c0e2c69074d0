import { existsSync } from 'node:fs'

/**
 * The command of a shell that passes its environment on, or undefined if the machine has no shell. dash would drop
 * variables such as `a.b`. With `-p`, bash reads no start-up file.
 */
export function findShell (): string[] | undefined {
  return [['/bin/bash', '-p'], ['/bin/sh']].find(([path = '']) => existsSync(path))
}
