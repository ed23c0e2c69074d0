import { codes, ReplicatorError } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { possibleQueuesOf, queueRegisteredBy, registryKeyOf } from '../queue/queue-keys.ts'
import { REGISTRY } from '../queue/storage.ts'
import { PREFIX_LENGTH_MAX } from '../table/table-prefixes.ts'
import type { RangeTarget } from './range-target.ts'

const REGISTRY_BYTES = Buffer.from(REGISTRY)

/**
 * Whether this key lists a queue. A load writes such keys last, because `QueueGuard` takes a listed queue for one in
 * use, and would refuse to complete it after an interruption. Producers and workers list their queue themselves.
 */
export function listsQueue (key: Buffer): boolean {
  return key[0] === 0x21 && key.includes(REGISTRY_BYTES) && queueRegisteredBy(key.toString('latin1')) !== undefined
}

/** Refuses raw writes that would change a queue: its keys depend on each other, so jobs would be lost or repeated. */
export class QueueGuard {
  readonly #getMany: RangeTarget['getMany']
  /** By prefix, whether a queue existed there before the first write that was checked. */
  readonly #existed = new Map<string, boolean>()

  constructor (getMany: RangeTarget['getMany']) { this.#getMany = getMany }

  /** Call it before each write, with root keys. Entries that the queue already has pass, so a load can be repeated. */
  async check (puts: ReadonlyArray<{ readonly key: Buffer, readonly value: Buffer }>): Promise<void> {
    const keys = puts.map(({ key }) => key[0] === 0x21 ? key.toString('latin1', 0, PREFIX_LENGTH_MAX) : '')
    const possible = keys.map(key => key === '' ? [] : possibleQueuesOf(key))
    const unknown = [...new Set(possible.flat())].filter(prefix => !this.#existed.has(prefix))
    const names = unknown.length === 0 ? [] : await this.#getMany(unknown.map(at => Buffer.from(registryKeyOf(at))))
    unknown.forEach((prefix, i) => this.#existed.set(prefix, names[i] !== undefined))

    const inQueues = puts.flatMap((put, i) => {
      const queue = possible[i]?.find(prefix => this.#existed.get(prefix))
      return queue === undefined ? [] : [{ ...put, queue }]
    })
    const values = inQueues.length === 0 ? [] : await this.#getMany(inQueues.map(({ key }) => key))
    const changed = inQueues.find(({ value }, i) => values[i] === undefined || !value.equals(values[i]))
    if (changed === undefined) return
    const message = `This would write over the queue ${quoted(sublevelNames(changed.queue).join(' > '))}, which can ` +
      'lose or repeat jobs. Leave its keys out, or delete the queue first: ' +
      'see docs/reference/archive.md#queues-in-a-dump'
    throw new ReplicatorError(codes.hasData, message, { outcome: 'aborted' })
  }
}
