/** Warnings about loads that ignore properties or overwrite queues. */
import type { AnyLevel } from '../../base/any-level.ts'
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { possibleQueuesOf, queueRegisteredBy, registryKeyOf } from '../queue/queue-keys.ts'
import { rootOf } from './ttls.ts'

const NAMES_MAX = 10
const NAME_LENGTH_MAX = 50

/** Collects the JSON property names that a load ignores. */
export class IgnoredMembers {
  readonly #names = new Set<string>()

  readonly add = (name: string): void => {
    if (this.#names.size <= NAMES_MAX) this.#names.add(name.slice(0, NAME_LENGTH_MAX))
  }

  get warning (): string | null {
    if (this.#names.size === 0) return null
    const names = [...this.#names].map((name, i) => i < NAMES_MAX ? quoted(name) : 'and more').join(', ')
    const advice = this.#names.has('ttlMs') ? ". A replicated database keeps TTLs with the option 'ttl'" : ''
    return `The load ignores these members of its entries: ${names}${advice}`
  }
}

/** Warns once if a load writes keys of a queue that existed before. */
export class OverwrittenQueues {
  readonly #root: AnyLevel
  readonly #prefix: string
  /** By prefix, whether a queue existed there before this load wrote to it. */
  readonly #existed = new Map<string, boolean>()
  #hasWarned = false

  constructor (db: AnyLevel) {
    const { root, prefix } = rootOf(db)
    this.#root = root
    this.#prefix = Buffer.from(prefix).toString('latin1')
  }

  /** Checks a batch before it is written. Never rejects, because a failed read must not fail the load. */
  async inspect (operations: ReadonlyArray<{ key: Buffer }>): Promise<void> {
    if (this.#hasWarned) return
    const keys = operations.map(({ key }) => this.#prefix + key.toString('latin1')).filter(key => key.includes('!'))
    const written = [...new Set(keys.flatMap(possibleQueuesOf))]
    const named = keys.flatMap(key => queueRegisteredBy(key) ?? [])
    const unknown = [...written, ...named].filter(prefix => !this.#existed.has(prefix))
    try {
      const text = { keyEncoding: 'utf8', valueEncoding: 'utf8' }
      const values = unknown.length === 0 ? [] : await this.#root.getMany(unknown.map(registryKeyOf), text)
      unknown.forEach((prefix, i) => this.#existed.set(prefix, values[i] !== undefined))
    } catch (error) {
      return this.#warn(`could not check (${(error as Error).message}) whether it writes over a queue`)
    }
    const queue = written.find(prefix => this.#existed.get(prefix))
    if (queue !== undefined) this.#warn(`writes over the queue ${quoted(sublevelNames(queue).join(' > '))}`)
  }

  #warn (what: string): void {
    this.#hasWarned = true
    process.emitWarning(`The load ${what}, which can lose or repeat jobs. Leave queues that are in use out of a dump`)
  }
}
