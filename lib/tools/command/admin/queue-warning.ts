import { QueueGuard } from '../../../add-ons/archive/queue-guard.ts'
import { counted } from '../../../add-ons/monitor/format.ts'
import { possibleQueuesOf, registryKeyOf } from '../../../add-ons/queue/queue-keys.ts'
import { PREFIX_LENGTH_MAX } from '../../../add-ons/table/table-prefixes.ts'
import { quoted } from '../../../base/quoted.ts'
import { sublevelNames } from '../../../base/sublevel-prefix.ts'
import type { AdminClient } from './client.ts'
import { NodeTarget } from './restore-target.ts'

const SUBLEVELS_MAX = 10_000
const NAMED_MAX = 20
const DELETION_ADVICE = 'To delete only jobs, see docs/queues.md#empty-a-queue'

export function queueGuardOf (client: AdminClient): QueueGuard {
  return new QueueGuard(keys => new NodeTarget(client).getMany(keys))
}

/** Finds the queues affected by a command's deletions. */
export class AffectedQueues {
  /** The number of schedules, by the prefix of a sublevel that may be a queue. */
  readonly #schedules = new Map<string, number>()

  add (bytes: Buffer): this {
    const key = bytes.toString('latin1', 0, PREFIX_LENGTH_MAX)
    for (const prefix of possibleQueuesOf(key)) {
      const count = this.#schedules.get(prefix)
      if (count === undefined && this.#schedules.size >= SUBLEVELS_MAX) continue
      this.#schedules.set(prefix, (count ?? 0) + (key.startsWith(`${prefix}!control!schedule/`) ? 1 : 0))
    }
    return this
  }

  /**
   * Returns warnings for the confirmation prompt. Call it before deleting, which may remove the queues' registry keys.
   */
  async deletionWarning (client: AdminClient): Promise<string> {
    const lines = await this.#lines(client, (name, schedules) =>
      `This deletes keys of the queue ${name}${schedules === 0 ? '' : `, with ${counted(schedules, 'schedule')}`}`)
    return lines.length === 0 ? '' : `\n${[...lines, DELETION_ADVICE].join('\n')}`
  }

  async #lines (client: AdminClient, line: (name: string, schedules: number) => string): Promise<string[]> {
    if (this.#schedules.size === 0) return []
    const found: boolean[] = []
    const keys = [...this.#schedules.keys()].map(registryKeyOf)
    await client.call('get', { keys }, ({ value }) => { found.push(value !== null) })
    const queues = [...this.#schedules].filter((_, i) => found[i])
    const more = queues.length > NAMED_MAX ? [`Further queues: ${queues.length - NAMED_MAX}`] : []
    const nameOf = (prefix: string): string => quoted(sublevelNames(prefix).join(' > '))
    return [...queues.slice(0, NAMED_MAX).map(([prefix, schedules]) => line(nameOf(prefix), schedules)), ...more]
  }
}
