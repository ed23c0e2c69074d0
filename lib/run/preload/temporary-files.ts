/** Wraps the functions of `fs` that choose a name themselves, and so reach the disk without any other function. */
import fs from 'node:fs'
import { resolve } from 'node:path'

type Call = (...args: any[]) => any
type Functions = Record<string, Call>

interface Made {
  readonly path: string | Buffer
}

export interface TemporaryWatcher {
  /** Returns the prefix to use in place of the program's. */
  readonly prefixFor: (given: unknown) => unknown
  /** Called while the new file is still empty, before the program gets it. */
  readonly onCreated: (path: Made['path']) => void
}

const RECURSIVE = { recursive: true, force: true }

/** Call it after `rm()` was wrapped. */
export function watchTemporaryFiles ({ prefixFor, onCreated }: TemporaryWatcher): void {
  const { rmSync, promises: { rm } } = fs
  const seen = (made: Made): Made => {
    onCreated(made.path)
    return made
  }
  replace(fs, 'mkstempSync', original => (prefix, ...rest) => seen(original(prefixFor(prefix), ...rest)))
  replace(fs.promises, 'mkstemp', original => (prefix, ...rest) => original(prefixFor(prefix), ...rest).then(seen))
  replace(fs, 'mkstemp', original => (prefix, ...rest) => {
    const args = rest.map(argument => typeof argument !== 'function'
      ? argument
      : (error: unknown, made: Made) => error == null ? argument(error, seen(made)) : argument(error))
    return original(prefixFor(prefix), ...args)
  })

  replace(fs, 'mkdtempDisposableSync', original => (...args) => {
    const folder = original(...args)
    const path = resolve(String(folder.path))
    const remove = (): void => { rmSync(path, RECURSIVE) }
    return Object.assign(folder, { remove, [Symbol.dispose]: remove })
  })
  replace(fs.promises, 'mkdtempDisposable', original => async (...args) => {
    const cwd = process.cwd()
    const folder = await original(...args)
    const remove = (): Promise<void> => rm(resolve(cwd, String(folder.path)), RECURSIVE)
    return Object.assign(folder, { remove, [Symbol.asyncDispose]: remove })
  })
}

/** Early releases of Node.js 26 lack some of these functions. */
function replace (owner: object, name: string, wrap: (original: Call) => Call): void {
  const original = (owner as Functions)[name]
  if (original === undefined) return
  Object.assign(owner, { [name]: Object.defineProperties(wrap(original), Object.getOwnPropertyDescriptors(original)) })
}
