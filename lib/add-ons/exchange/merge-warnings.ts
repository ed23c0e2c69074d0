/**
 * Warns when two sites write the same queue, index, session or rate limit. `two-way.ts` refuses that where it can, but
 * a node cannot see what its clients run, nor tell whether a standby that writes has taken over.
 */
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import type { Claim, ClaimKind } from '../handle/claims.ts'
import { claimsOf } from '../handle/claims.ts'
import type { Slot, StepDraft } from './draft.ts'
import type { Version } from './model/row.ts'
import { isDeletion, isLive } from './model/row.ts'
import { risks } from './two-way.ts'

// These keys are spelled out so that pages bundle neither queues nor tables.
/** Producers and busy workers of a queue keep writing its name into this sublevel. Readers do not. */
const QUEUE_REGISTRY = '!quorum-level.queues!'
const TABLE_DEFINITIONS = '.table!definitions'

/** The default names of the stores that a client may run. */
const DEFAULTS: Claim[] = [{ kind: 'sessions', prefix: '!sessions!' }, { kind: 'rate limits', prefix: '!rate-limit!' }]

/** Warns once per kind, because many tenants may each have a queue or table. */
export class MergeWarnings {
  readonly #db: object
  readonly #warn: (message: string) => void
  readonly #warned = new Set<ClaimKind>()

  constructor (db: object, warn: (message: string) => void) {
    this.#db = db
    this.#warn = warn
  }

  /** Checks the keys of a committed step. */
  inspect ({ slots, scope }: StepDraft): void {
    const warn = (kind: ClaimKind, prefix: string): void => {
      if (this.#warned.has(kind)) return
      this.#warned.add(kind)
      const name = quoted(sublevelNames(prefix).join('/'))
      this.#warn(`The exchange ${JSON.stringify(scope.name)} covers the ${kind} ${name}, which two sites write, ` +
        `so ${risks[kind]}. See docs/exchange.md#rules`)
    }
    const adapters = [...DEFAULTS, ...claimsOf(this.#db).all.values()]
      .filter(({ kind }) => kind === 'sessions' || kind === 'rate limits')
    for (const [key, slot] of slots) {
      if (key.includes(QUEUE_REGISTRY)) {
        if (isWrittenByTwoSites(slot, isLive)) warn('queue', key.replace(QUEUE_REGISTRY, '!'))
      } else if (key.endsWith(TABLE_DEFINITIONS)) {
        const isDue = !this.#warned.has('table indexes') && isWrittenByTwoSites(slot, isLive) && hasIndexes(slot)
        if (isDue) warn('table indexes', key.replace(TABLE_DEFINITIONS, '!'))
      } else if (key.startsWith('!')) {
        for (const { prefix, kind } of adapters) {
          const at = key.indexOf(prefix)
          // Omit the rest of the key: it may be a session id, which must not be logged.
          if (at >= 0 && isSharedRecord(slot)) warn(kind, key.slice(0, at) + prefix)
        }
      }
    }
  }
}

/**
 * Whether this site and another wrote the key. Compares labels too, because a restored site imports its own earlier
 * writes.
 */
function isWrittenByTwoSites ({ stored, row }: Slot, counts: (version: Version) => boolean): boolean {
  const versions = [...stored.versions, ...row.versions].filter(counts)
  return versions.some(own => own.isOwn && versions.some(other => !other.isOwn && other.site !== own.site))
}

/**
 * Whether two sites write this session or rate limit. The TTL distinguishes it from application data in a like-named
 * sublevel. Data that predate the exchange are ignored: a standby may start from a backup.
 */
function isSharedRecord (slot: Slot): boolean {
  const hasTtl = ({ kind, at, time }: Version): boolean => kind === 'put' && at > 0 && time > 0
  return [slot.stored, slot.row].some(({ versions }) => versions.some(hasTtl)) &&
    isWrittenByTwoSites(slot, version => hasTtl(version) || isDeletion(version))
}

function hasIndexes ({ values }: Slot): boolean {
  return values.some(({ value }) => new TextDecoder().decode(value).includes('"indexes":[{'))
}
