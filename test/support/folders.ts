/** Folders for compiled code. They are in `.tmp`, from where it finds the packages of the repository. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root: string = fileURLToPath(new URL('../../', import.meta.url))

/** A new folder, which is there as long as this process. */
export function temporaryFolder (prefix: string): string {
  mkdirSync(join(root, '.tmp'), { recursive: true })
  const folder = mkdtempSync(join(root, '.tmp', prefix))
  // Before tape, which ends the process when it hears of that.
  process.prependOnceListener('exit', () => { remove(folder) })
  return folder
}

/** A folder that all test processes share. The first one that needs it calls `make`, which creates `draft`. */
export function cachedFolder (name: string, make: (draft: string) => void): string {
  const folder = resolve(root, '.tmp', name)
  if (existsSync(folder)) return folder
  const draft = `${folder}-${process.pid}`
  make(draft)
  try {
    renameSync(draft, folder)
  } catch (error) {
    // Another process was faster.
    if (!existsSync(folder)) throw error
    rmSync(draft, { recursive: true })
  }
  return folder
}

/** A name for a run of the tests. The folders that its jobs share are removed when this process ends. */
export function beginRun (): string {
  const run = basename(temporaryFolder('run-'))
  process.prependOnceListener('exit', () => {
    for (const name of readdirSync(join(root, '.tmp')).filter((name) => name.startsWith(`${run}-`))) remove(join(root, '.tmp', name))
  })
  return run
}

let thisRun = process.env.TEST_RUN

/**
 * Like `cachedFolder()`, for what is made of today's source: only the jobs of one run share it. It is directly in
 * `.tmp`, because the examples find the repository two folders above their own.
 */
export function sharedFolder (name: string, make: (draft: string) => void): string {
  thisRun ??= beginRun()
  return cachedFolder(`${thisRun}-${name}`, make)
}

function remove (folder: string): void {
  rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
}
