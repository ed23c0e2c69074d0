import { concat } from '../../base/bytes.ts'
import type { Files, WritableFile } from '../../store/files.ts'
import type { NameChange, SimDirectory } from './directory.ts'
import type { DiskCalls } from './disk-calls.ts'
import { SimFile } from './file.ts'

/**
 * One process's access to simulated files, with only the guarantees of `Files`: writes in flight may be partial,
 * removed files may reappear after a power cut, and misuse throws.
 */
export class SimFiles implements Files {
  readonly #directory: SimDirectory
  readonly #calls: DiskCalls

  constructor (directory: SimDirectory, calls: DiskCalls) {
    this.#directory = directory
    this.#calls = calls
  }

  async list (): Promise<string[]> {
    await this.#read()
    return [...this.#directory.names.keys()]
  }

  async size (name: string): Promise<number> {
    await this.#read()
    return this.#file(name).memory.size
  }

  async read (name: string, position: number, length: number): Promise<Uint8Array> {
    await this.#read()
    const { memory } = this.#file(name)
    // Read in two parts, so that concurrent writes may be partly visible.
    const half = this.#calls.random.below(length + 1)
    const first = memory.read(position, half)
    await this.#read()
    return concat(first, memory.read(position + half, length - half))
  }

  async create (name: string, bytes: number): Promise<void> {
    if (this.#directory.names.has(name)) throw misuse('EEXIST', `${name} is there already`)
    const file = new SimFile({ size: 0, sectors: new Map() }, false)
    await this.#change(
      part => {
        file.memory.size = Math.floor(bytes * part)
        return this.#directory.change({ file, from: null, to: name })
      },
      change => {
        file.sync()
        this.#directory.settle(change)
      }
    )
  }

  async rename (from: string, to: string): Promise<void> {
    const file = this.#file(from)
    if (this.#directory.names.has(to)) throw misuse('EEXIST', `${to} is there already`)
    await this.#change(
      () => this.#directory.change({ file, from, to }),
      change => {
        this.#directory.settle(change)
      }
    )
  }

  async remove (name: string): Promise<void> {
    const file = this.#directory.names.get(name)
    if (file === undefined) return await this.#read()
    await this.#change<NameChange>(() => this.#directory.change({ file, from: name, to: null }), null)
  }

  async open (name: string): Promise<WritableFile> {
    await this.#read()
    return this.#open(name, this.#file(name))
  }

  async removeDirectory (): Promise<void> {
    await this.#read()
  }

  #open (name: string, file: SimFile): WritableFile {
    let state: 'idle' | 'busy' | 'closed' = 'idle'
    const alone = async (what: string, work: () => Promise<void>): Promise<void> => {
      if (state !== 'idle') throw misuse('EBADF', `${what} of ${name}, which is ${state}`)
      state = 'busy'
      try {
        await work()
      } finally {
        state = 'idle'
      }
    }
    return {
      write: (chunks, position) => alone('write', () => this.#write(name, file, chunks, position)),
      sync: () =>
        alone('sync', async () => {
          try {
            await this.#calls.sync(() => {
              file.sync()
            })
          } catch (error) {
            file.failSync(this.#calls.random)
            throw error
          } finally {
            this.#directory.onChange?.()
          }
        }),
      close: async () => {
        await alone('close', () => this.#read())
        state = 'closed'
      }
    }
  }

  async #write (name: string, file: SimFile, chunks: readonly Uint8Array[], position: number): Promise<void> {
    const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
    if (position + length > file.memory.size) throw misuse('EINVAL', `a write beyond the end of ${name}`)
    await this.#change(
      part => {
        // Copy the chunks only now: callers must not change them until the write finishes.
        file.write(position, joined(chunks, length).subarray(0, Math.ceil(length * part)))
      },
      () => {
        file.settle(position, length)
        this.#directory.onChange?.()
      },
      () => {
        file.failSync(this.#calls.random, position, length)
        this.#directory.onChange?.()
      }
    )
  }

  async #read (): Promise<void> {
    await this.#calls.wait(this.#calls.behaviour.readMs)
    this.#calls.checkRead()
  }

  /** `fail` applies the side effects of a failed fsync. */
  async #change<T>(
    land: (part: number) => T,
    settle: ((landed: T) => void) | null,
    fail: () => void = () => {}
  ): Promise<void> {
    const pending = this.#directory.begin(land)
    try {
      await this.#calls.wait(this.#calls.behaviour.writeMs)
      await this.#calls.write(() => pending.land(), settle)
    } catch (error) {
      if (!this.#calls.behaviour.full) pending.interrupt(this.#calls.random)
      fail()
      throw error
    } finally {
      this.#directory.end(pending)
    }
  }

  #file (name: string): SimFile {
    const file = this.#directory.names.get(name)
    if (file === undefined) throw misuse('ENOENT', `${name} is not there`)
    return file
  }
}

function joined (chunks: readonly Uint8Array[], length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  let at = 0
  for (const chunk of chunks) {
    bytes.set(chunk, at)
    at += chunk.length
  }
  return bytes
}

/** An error of the caller, not of the disk. */
function misuse (code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
