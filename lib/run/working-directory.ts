/** The program's working directory. A deployment may turn a link on its path, or delete the release that it was in. */
import { constants, realpathSync } from 'node:fs'
import { access, realpath } from 'node:fs/promises'
import { isAbsolute } from 'node:path'
import { SetupError } from './setup-error.ts'

/** The path by which the supervisor was started in its directory. Only `$PWD` still has the links of that path. */
export function namedWorkingDirectory (): string {
  const { PWD = '' } = process.env
  const cwd = process.cwd()
  try {
    return isAbsolute(PWD) && realpathSync(PWD) === cwd ? PWD : cwd
  } catch {
    // The variable is left from another directory, which is gone.
    return cwd
  }
}

/** Resolves with the real path that the name leads to now. Rejects unless a program could start there. */
export async function resolveWorkingDirectory (name: string): Promise<string> {
  try {
    // With the slash, this also fails for a file.
    await access(`${name}/`, constants.X_OK)
    return await realpath(name)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new SetupError(`The program's working directory ${name} cannot be entered (${code})`)
  }
}
