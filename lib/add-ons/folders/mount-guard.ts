import { stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { unless } from '../../files/disk.ts'

/** Notices that a directory has vanished, or that its disk is unmounted, so that nothing is written in its place. */
export class MountGuard {
  readonly #path: string
  /** The file system on which the directory was last seen; null if it was not seen yet. */
  #seen: { readonly device: number, readonly mountPoint: string } | null = null
  #wasUnmounted = false

  constructor (path: string) {
    this.#path = path
  }

  /** Rejects with ENOENT while a previously seen directory is missing or unmounted. */
  async check (): Promise<void> {
    const [seen, device] = [this.#seen, await deviceOf(this.#path)]
    if (seen !== null && device !== seen.device) {
      if (await mountPointOf(seen.mountPoint) !== seen.mountPoint) {
        this.#wasUnmounted = true
        throw missingError(`${this.#path} is away: mount its disk at ${seen.mountPoint}`)
      }
      // After a remount the disk may be a blank one, so allow recreating the directory.
      if (device === null && !this.#wasUnmounted) {
        throw missingError(`${this.#path} has vanished: bring it back, mount its disk, or create it again`)
      }
    }
    this.#wasUnmounted = false
    if (device === seen?.device) return
    const mountPoint = device === null ? null : await mountPointOf(this.#path)
    this.#seen = device === null || mountPoint === null ? null : { device, mountPoint }
  }
}

async function deviceOf (path: string): Promise<number | null> {
  return (await unless(['ENOENT'], stat(path)))?.dev ?? null
}

/** The highest directory above or at `path` that is on the same file system; null if the path does not exist. */
async function mountPointOf (path: string): Promise<string | null> {
  const device = await deviceOf(path)
  if (device === null) return null
  while (dirname(path) !== path && await deviceOf(dirname(path)) === device) path = dirname(path)
  return path
}

function missingError (message: string): Error {
  return Object.assign(new Error(message), { code: 'ENOENT' })
}
