/** Folders for compiled code. They are in `.tmp`, from where it finds the packages of the repository. */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

export const root: string = fileURLToPath(new URL('../../', import.meta.url))

/** A new folder, which is there as long as this process. */
export function temporaryFolder (prefix: string): string {
  mkdirSync(join(root, '.tmp'), { recursive: true })
  const folder = mkdtempSync(join(root, '.tmp', prefix))
  // Before tape, which ends the process when it hears of that.
  process.prependOnceListener('exit', () => { rmSync(folder, { recursive: true, force: true, maxRetries: 3 }) })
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

/** The runner of the tests names a folder that lasts as long as its run. */
let ofRun = process.env.TEST_RUN_FOLDER

/** Like `cachedFolder()`, for what is made of today's source: only the jobs of one run share it. */
export function sharedFolder (name: string, make: (draft: string) => void): string {
  ofRun ??= temporaryFolder('run-')
  return cachedFolder(join(ofRun, name), make)
}
