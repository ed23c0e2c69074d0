/** Keeps the commands from writing into the directories of a program under `run`, whose caches would undo the write. */
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import { programKeys } from '../../../add-ons/monitor/program-records.ts'
import { catalogKeys, rangeOf } from '../../../run/catalog.ts'
import { UsageError } from '../command.ts'
import { isProgramActive } from '../program/export-source.ts'
import { readStop } from '../program/records.ts'
import type { AdminClient } from './client.ts'
import { dataOf } from './data.ts'
import type { Range } from './keys.ts'

const SUBLEVELS: Range = { gte: Buffer.from('!'), lt: Buffer.from('"') }

interface Declared extends Range {
  readonly name: string
}

export function overlaps (a: Range, b: Range): boolean {
  return (a.lt === undefined || b.gte.compare(a.lt) < 0) && (b.lt === undefined || a.gte.compare(b.lt) < 0)
}

/** The range of the keys that begin with `text`, which must end in a slash. */
export function rangeBelow (text: string): { gte: Buffer, lt: Buffer } {
  return { gte: Buffer.from(text), lt: Buffer.from(`${text.slice(0, -1)}0`) }
}

/** Whether a deletion of this range ends `program stop` itself. */
export function includesStop (range: Range): boolean {
  return overlaps(range, rangeOfKey(Buffer.from(programKeys.stop)))
}

function rangeOfKey (key: Buffer): Range {
  return { gte: key, lt: Buffer.concat([key, Buffer.of(0)]) }
}

export class ProgramGuard {
  readonly #client: AdminClient
  #declared: Promise<Declared[]> | undefined
  /** Whether a check has passed only because the program was stopped. */
  #needsStop = false

  constructor (client: AdminClient) {
    this.#client = client
  }

  /** Rejects if one of the keys is in a directory of a program that is not stopped. */
  async checkKeys (keys: readonly Buffer[]): Promise<void> {
    await this.#check(keys.map(rangeOfKey))
  }

  /** The same for a range. */
  async checkRange (range: Range): Promise<void> {
    await this.#check([range])
  }

  /**
   * Rejects if the program or a script has started since a check passed. That can happen between a check and its write,
   * so call this after the last write too.
   */
  async checkStillStopped (): Promise<void> {
    if (!this.#needsStop) return
    if (await readStop(this.#client) !== null && !await isProgramActive(this.#client)) return
    throw new UsageError(
      "The program of 'quorum-level run', or a script, was started during this command, so it may have missed or " +
        "overwritten a part of the change. Run 'quorum-level program stop NODE', and repeat the command"
    )
  }

  /** The name of a declared directory or folder that one of the ranges reaches. */
  async nameIn (ranges: readonly Range[]): Promise<string | undefined> {
    if (!ranges.some(range => overlaps(range, SUBLEVELS))) return undefined
    const declared = await (this.#declared ??= this.#readDeclared())
    return declared.find(one => ranges.some(range => overlaps(range, one)))?.name
  }

  async #check (ranges: readonly Range[]): Promise<void> {
    if (this.#needsStop) return await this.checkStillStopped()
    const name = await this.nameIn(ranges)
    if (name === undefined) return
    const client = this.#client
    // A data token is given out for its keys on purpose, and could not stop the program.
    if ((await client.call('token', {})).rights !== 'admin') return
    const subject = `'${name}' belongs to the program of 'quorum-level run'`
    if (await readStop(client) === null) {
      throw new UsageError(
        `${subject}, which would not see this change, and could overwrite it. First run 'quorum-level program stop ` +
          "NODE', and afterwards 'quorum-level program start NODE'"
      )
    }
    if (await isProgramActive(client)) {
      throw new UsageError(`${subject}, which is still stopping, or runs a script. Try again when that has ended`)
    }
    this.#needsStop = true
  }

  async #readDeclared (): Promise<Declared[]> {
    const prefix = catalogKeys.declared('')
    const declared: Declared[] = []
    for await (const entries of dataOf(this.#client).scan({ range: rangeBelow(prefix) })) {
      for (const { key, value } of entries) {
        const name = bytesOf(key).toString('utf8', prefix.length)
        const kind = bytesOf(value).toString()
        if (kind === 'directory' || kind === 'folder') declared.push({ name, ...rangeOf(name) })
        if (kind === 'folder') declared.push({ name, ...rangeBelow(`!${name}/`) })
      }
    }
    return declared
  }
}
