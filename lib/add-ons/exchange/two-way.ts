/** Keeps the records of add-ons out of a two-way exchange, since they do not merge key by key. */
import { compareBytes } from '../../base/bytes.ts'
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { toBytes } from '../../base/text.ts'
import type { Claim, ClaimKind } from '../handle/claims.ts'
import { claimsOf } from '../handle/claims.ts'
import type { Scope } from './scope.ts'

export const risks: Record<ClaimKind, string> = {
  sessions: 'a logout can be undone',
  'rate limits': 'hits go uncounted',
  devices: 'mutations can be applied twice',
  queue: 'jobs can be lost or run twice',
  'table indexes': 'queries can miss rows'
}

/** Returns what `start` makes. Throws a TypeError if the range has a claim, and so does a later claim while it runs. */
export function withoutClaims<Started> (
  db: object, scope: Scope, start: () => Started, isRunning: (started: Started) => boolean
): Started {
  const { all, watchers } = claimsOf(db)
  for (const claim of all.values()) assertOutside(scope, claim)
  const started = start()
  watchers.add(function watcher (claim) {
    if (isRunning(started)) assertOutside(scope, claim)
    else watchers.delete(watcher)
  })
  return started
}

function assertOutside ({ name, range: [from, to] }: Scope, { kind, prefix }: Claim): void {
  // A sublevel's keys end before its prefix with the character after the separator.
  const [first, end] = [prefix, `${prefix.slice(0, -1)}"`].map(toBytes)
  if (compareBytes(to, first as Uint8Array) <= 0 || compareBytes(end as Uint8Array, from) <= 0) return
  throw new TypeError(
    `The two-way exchange ${JSON.stringify(name)} covers the ${kind} ${quoted(sublevelNames(prefix).join('/'))}, ` +
      `so ${risks[kind]}. Give the exchange a narrower 'db', or for a standby the direction 'push' or 'pull'`
  )
}
