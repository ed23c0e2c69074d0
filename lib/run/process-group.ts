import type { ChildProcess } from 'node:child_process'
import { spawn } from 'node:child_process'
import { dirname } from 'node:path'
import { openFilesOf, readProc } from './open-files.ts'

/** Reads the id of the group, and kills the group if its input then ends without a second line. */
const GUARD = 'read group && { read spared || kill -s KILL -- "-$group"; }; rm -f -- "$1/socket"; rmdir -- "$1"'

/** The program's command, in a session and process group of its own, with all that a shell or npm starts for it. */
export class ProcessGroup {
  /** Resolves when the command has ended, with a description such as `has exited with code 1`. */
  readonly exited: Promise<string>
  readonly #leader: ChildProcess
  /** A shell that ends even a blocked program if this process is killed. It also removes `temporary`. */
  readonly #guard: ChildProcess

  constructor ([command = '', ...args]: readonly string[], env: NodeJS.ProcessEnv, temporary: string) {
    this.#guard = spawn('/bin/sh', ['-c', GUARD, 'quorum-level-guard', temporary], {
      detached: true, stdio: ['pipe', 'ignore', 'ignore']
    })
    this.#leader = spawn(command, args, { detached: true, stdio: 'inherit', env })
    this.exited = new Promise(resolve => {
      const onError = ({ message }: Error): void => { resolve(`could not be started (${message})`) }
      this.#guard.on('error', onError).stdin?.on('error', onError)
      this.#leader.on('error', onError).on('exit', (code, signal) => {
        resolve(signal === null ? `has exited with code ${code}` : `was ended by ${signal}`)
      })
    })
    if (this.pid !== undefined) this.#guard.stdin?.write(`${this.pid}\n`)
  }

  /** Undefined if the command could not be started. */
  get pid (): number | undefined { return this.#leader.pid }

  /**
   * Sends SIGTERM so that it arrives once. npm passes the signal on, and a shell dies of it. So the command gets it
   * first, and the rest of the group only after the command has ended.
   */
  async terminate (): Promise<void> {
    this.#leader.kill('SIGTERM')
    await this.exited
    this.#signalAll('SIGTERM')
  }

  kill (): void {
    if (this.#guard.stdin?.writableEnded === true) return
    this.#signalAll('SIGKILL')
    this.#guard.stdin?.end('\n')
  }

  /** On Linux, the directories that a real LevelDB has locked in one of the program's processes. */
  async lockedDirectories (): Promise<string[]> {
    const holders = (await readProc('locks')).matchAll(/POSIX +ADVISORY +WRITE +(\d+)/g)
    const directories: string[] = []
    for (const pid of new Set(Array.from(holders, ([, pid = '']) => pid))) {
      const [, , , session] = (await readProc(`${pid}/stat`)).replace(/^.*\) /s, '').split(' ')
      if (Number(session) !== this.pid) continue
      const files = await openFilesOf(pid)
      const paths = new Set(files.values())
      for (const [descriptor, file] of files) {
        if (!file.endsWith('/LOCK') || !paths.has(`${dirname(file)}/LOG`)) continue
        // The program inherits the descriptors of the node's LevelDB, but not its lock.
        if (/^lock:/m.test(await readProc(`${pid}/fdinfo/${descriptor}`))) directories.push(dirname(file))
      }
    }
    return directories
  }

  #signalAll (signal: NodeJS.Signals): void {
    if (this.pid === undefined || this.#guard.stdin?.writableEnded === true) return
    try {
      process.kill(-this.pid, signal)
    } catch (error) {
      // The group is empty; macOS reports one that has only zombies as forbidden.
      if (!['ESRCH', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    }
  }
}
