/**
 * Keeps a restore of a range from undoing a logout. `SessionStore` leaves a tombstone in the sublevel `NAME~destroyed`.
 * That expires after a day, and may have been deleted with the sessions, so the archive's later writes count too.
 */
import { prefixOfKey } from '../table/table-prefixes.ts'
import type { Catalog } from './catalog.ts'
import type { Point } from './names.ts'
import type { Put } from './queue-parts.ts'
import type { RangeTarget } from './range-target.ts'
import type { Reader } from './reader.ts'
import { Fault } from './reader.ts'

const SUFFIX = Buffer.from('~destroyed')
/** Every session has this member, so other data cause no search. */
const COOKIE = Buffer.from('"cookie":')

export class EndedSessions {
  readonly #into: RangeTarget
  readonly #readLater: () => Promise<Set<string> | null>
  #later: Promise<Set<string> | null> | undefined

  /** `end`: the restore point. */
  constructor (into: RangeTarget, reader: Reader, catalog: Catalog, end: Point) {
    this.#into = into
    this.#readLater = () => tombstonesAfter(reader, catalog, end)
  }

  /** Returns the puts that would bring back an ended session; all sessions if a later file cannot be read. */
  async among (missing: readonly Put[]): Promise<Set<Put>> {
    const sessions = missing.filter(({ key, value }) => prefixOfKey(key) !== '' && bufferOf(value).includes(COOKIE))
    if (sessions.length === 0) return new Set()
    const later = await (this.#later ??= this.#readLater())
    const keys = sessions.map(({ key }) => {
      const at = prefixOfKey(key).length - 1
      return Buffer.concat([key.subarray(0, at), SUFFIX, key.subarray(at)])
    })
    const present = await this.#into.getMany(keys)
    return new Set(sessions.filter(({ lasts }, i) =>
      present[i] !== undefined || (later?.has(keys[i]!.toString('latin1')) ?? lasts !== undefined)))
  }
}

/** The keys of the tombstones in the log files that end after `end`; null if one of those is unusable. */
async function tombstonesAfter (reader: Reader, { files }: Catalog, end: Point): Promise<Set<string> | null> {
  const keys = new Set<string>()
  const logs = files.filter(file => file.kind === 'log' && file.end.number > end.number)
  for await (const [, content] of reader.readEach(logs)) {
    if (content instanceof Fault) return null
    for (const { operations } of content.writes) {
      for (const { type, key } of operations) {
        if (type === 'put' && bufferOf(key).includes(SUFFIX)) keys.add(bufferOf(key).toString('latin1'))
      }
    }
  }
  return keys
}

function bufferOf (bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
