/** Warns of queues and indexes that two sites write: their keys depend on each other, but are merged one by one. */
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import type { Slot, StepDraft } from './draft.ts'
import { isLive } from './model/row.ts'

// These keys are spelled out so that pages bundle neither queues nor tables.
/** Producers and busy workers of a queue keep writing its name into this sublevel. Readers do not. */
const QUEUE_REGISTRY = '!quorum-level.queues!'
const TABLE_DEFINITIONS = '.table!definitions'

/** Names only the first queue and the first table, because each of many tenants may have its own. */
export class MergeWarnings {
  readonly #warn: (message: string) => void
  readonly #warned = new Set<'queue' | 'table'>()

  constructor (warn: (message: string) => void) {
    this.#warn = warn
  }

  /** Takes a step that has committed. */
  inspect ({ slots, scope }: StepDraft): void {
    for (const [key, slot] of slots) {
      const kind = key.includes(QUEUE_REGISTRY) ? 'queue' : key.endsWith(TABLE_DEFINITIONS) ? 'table' : null
      if (kind === null || this.#warned.has(kind) || !isWrittenByTwoSites(slot)) continue
      if (kind === 'table' && !hasIndexes(slot)) continue
      this.#warned.add(kind)
      const path = sublevelNames(key.replace(kind === 'queue' ? QUEUE_REGISTRY : TABLE_DEFINITIONS, '!'))
      const risk = kind === 'queue'
        ? 'which two sites have used, so jobs can be lost or run twice. See docs/exchange.md#rules'
        : 'whose indexes two sites have defined, so queries can miss rows. See docs/exchange.md#share-a-table'
      this.#warn(`The exchange ${JSON.stringify(scope.name)} covers the ${kind} ${quoted(path.join('/'))}, ${risk}`)
    }
  }
}

/** By this site and another. The labels must differ too, because a restored site imports its own earlier writes. */
function isWrittenByTwoSites ({ stored, row }: Slot): boolean {
  const versions = [...stored.versions, ...row.versions].filter(isLive)
  return versions.some(own => own.isOwn && versions.some(other => !other.isOwn && other.site !== own.site))
}

function hasIndexes ({ values }: Slot): boolean {
  return values.some(({ value }) => new TextDecoder().decode(value).includes('"indexes":[{'))
}
