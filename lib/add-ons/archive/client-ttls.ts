import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { CarriedTtls } from '../handle/carried-ttls.ts'
import { base64 } from './last-operations.ts'

type Entries = ReadonlyArray<readonly [key: Uint8Array, value: unknown]>
type Ttls = Promise<Array<number | undefined>>
type Client = AnyLevel & { timeLeft (key: Uint8Array, options: object): Promise<number | null> }

const keyView = { keyEncoding: 'view' } as const

/** The TTLs of a client's dump, which its iterator carries. */
export class ClientTtls implements CarriedTtls {
  isCarried = false
  readonly #client: Client
  readonly #began = performance.now()
  /** The TTLs that the iterator has received, and the dump has not asked for yet. */
  readonly #received = new Map<string, number>()

  constructor (client: AnyLevel) { this.#client = client as Client }

  add (key: Uint8Array, ttlMs: number): void { this.#received.set(base64(key), ttlMs) }

  readonly read = async (entries: Entries): Ttls =>
    this.isCarried || entries.length === 0 ? entries.map(([key]) => this.#take(key)) : await this.#ask(entries)

  #take (key: Uint8Array): number | undefined {
    if (this.#received.size === 0) return undefined
    const name = base64(key)
    const ttlMs = this.#received.get(name)
    this.#received.delete(name)
    return ttlMs
  }

  /** A node of 1.2.0 knows only the current TTL of a key, and so nothing about one that is gone. */
  async #ask (entries: Entries): Ttls {
    const elapsedMs = performance.now() - this.#began
    const lefts = await Promise.all(entries.map(([key]) => this.#client.timeLeft(key, keyView)))
    const others = entries.filter((_, i) => lefts[i] === null).map(([key]) => key)
    if ((await this.#client.hasMany(others, keyView)).includes(false)) {
      throw new ReplicatorError(codes.conflict, 'A key was deleted during the dump, and this node cannot tell ' +
        "whether it had a TTL. Repeat the dump, upgrade the node, or set the option 'ttl' to false")
    }
    return lefts.map(left => left === null ? undefined : left > 0 ? Math.ceil(left + elapsedMs) : 1)
  }
}
