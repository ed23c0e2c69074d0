import { randomBytes } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { open, unlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const MEMORY_BYTES = 2 ** 22

/**
 * Holds texts until they are read back: the first ones in memory, and the others in a file. That file has no name, so
 * nothing is left after a crash. Where no file can be created, as in a read-only container, all stay in memory.
 */
export class TextSpool {
  /** A number is the length of a text in the file. */
  readonly #texts: Array<Buffer | number> = []
  #bytes = 0
  /** Null if it could not be created. */
  #file: FileHandle | null | undefined

  async add (text: string): Promise<void> {
    const bytes = Buffer.from(text)
    this.#bytes += bytes.length
    if (this.#bytes > MEMORY_BYTES && this.#file === undefined) await this.#createFile()
    await this.#file?.writeFile(bytes)
    this.#texts.push(this.#file ? bytes.length : bytes)
  }

  async * texts (): AsyncGenerator<string> {
    let position = 0
    for (const text of this.#texts) {
      const bytes = typeof text === 'number' ? Buffer.alloc(text) : text
      if (typeof text === 'number') {
        const { bytesRead } = await (this.#file as FileHandle).read(bytes, 0, text, position)
        if (bytesRead < text) throw new Error(`A temporary file in ${tmpdir()} could not be read whole`)
        position += text
      }
      yield bytes.toString()
    }
  }

  async close (): Promise<void> {
    await this.#file?.close()
  }

  async #createFile (): Promise<void> {
    const path = join(tmpdir(), `quorum-level-${randomBytes(8).toString('hex')}`)
    this.#file = await open(path, 'wx+', 0o600).catch(() => null)
    if (this.#file !== null) await unlink(path)
  }
}
