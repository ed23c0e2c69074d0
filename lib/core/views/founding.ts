import type { MemberId } from '../model/entry.ts'
import type { Founding, StatusMessage } from '../model/messages.ts'
import { sameMembers } from '../model/view.ts'

/** The fields of a founder's STATUS that decide on founding. */
export interface FounderStatement extends Founding {
  readonly connected: readonly MemberId[]
  readonly minConsensus: number
}

export type FoundingDecision =
  /** Founding must wait; `why` is human-readable. */
  | { readonly found: false, readonly why: string }
  /** Founders have different data or duplicate names. An operator must resolve that. */
  | { readonly found: false, readonly why: string, readonly conflict: 'names' | 'data' }
  | {
    readonly found: true
    readonly members: readonly MemberId[]
    readonly witnesses: readonly MemberId[]
    readonly names: readonly string[]
    readonly seeder: MemberId | null
  }

/**
 * Decides which nodes may found a cluster together: the largest set of nodes that are all connected with one another,
 * whose configured addresses all lead into the set, and which is large enough for the `minConsensus` of each. A node
 * that is merely connected, and whose own conditions are not met, does not hold up the others.
 */
export function decideFounding (self: MemberId, statements: ReadonlyMap<MemberId, FounderStatement>): FoundingDecision {
  const set = new Map(statements)

  // A node that has promised may found only with the promised members.
  const vows = [...statements.values()].map(({ vowed }) => vowed).filter(({ length }) => length > 0)
  const bound =
    statements.get(self)?.vowed.length !== 0 ? statements.get(self)?.vowed : vows.find(vowed => vowed.includes(self))
  for (const [id, { vowed }] of statements) {
    if (bound !== undefined && !bound.includes(id)) set.delete(id)
    else if (vowed.length > 0 && (bound === undefined || !sameMembers(vowed, bound))) set.delete(id)
  }

  // Repeatedly drop nodes with unmet conditions, and the nodes that require them.
  for (let changed = true; changed;) {
    changed = false
    for (const [id, statement] of set) {
      const complete = (bound !== undefined && sameMembers(statement.vowed, bound)) || (statement.unresolved === 0 &&
        statement.required.every(required => set.has(required)) &&
        set.size > statement.minConsensus && set.size >= statement.founders)
      if (!complete || isStranger(id, statement, set)) {
        set.delete(id)
        changed = true
      }
    }
  }

  const members = [...set.keys()].sort()
  if (bound !== undefined && !sameMembers(members, bound)) {
    return {
      found: false,
      why: `bound to founders ${bound.map(id => statements.get(id)?.name || id.slice(0, 8)).join(', ')}`
    }
  }
  if (!set.has(self)) return { found: false, why: whatIsMissing(self, statements) }
  for (const [id, statement] of set) {
    if (!members.every(other => other === id || statement.connected.includes(other))) {
      return { found: false, why: 'waiting for the founders to connect with one another' }
    }
  }

  const witnesses = members.filter(id => set.get(id)?.witness === true)
  if (witnesses.length === members.length) return { found: false, why: 'waiting for a member that is no witness' }
  const names = members.map(id => set.get(id)?.name ?? '')
  const twice = names.find((name, i) => name !== '' && names.indexOf(name) !== i)
  if (twice !== undefined) {
    return { found: false, conflict: 'names', why: `two founding nodes have the name '${twice}'` }
  }

  const withData = members.filter(id => set.get(id)?.data !== '')
  const digests = new Set(withData.map(id => set.get(id)?.data))
  if (digests.size > 1) {
    return { found: false, conflict: 'data', why: `${withData.length} founding nodes hold different data` }
  }

  // A founder requires itself to signal that it has restored records, which only seeding replicates.
  const restored = (withData.length > 0 ? withData : members)
    .find(id => set.get(id)?.required.includes(id) === true && !witnesses.includes(id))
  // Data that all founders hold need not be copied. Else one founder that has them writes them into the log.
  const seeder = restored ?? (withData.length === members.length - witnesses.length ? null : withData[0] ?? null)
  return { found: true, members, witnesses, names, seeder }
}

/** Whether a node with this status agrees to found with exactly `members`. */
export function mayFound (
  members: readonly MemberId[],
  self: MemberId,
  { founding, minConsensus }: Pick<StatusMessage, 'founding' | 'minConsensus'>,
  isUp: (id: MemberId) => boolean
): boolean {
  if (founding === null) return false
  // A promise stays binding even if its conditions no longer hold, as after a restart.
  if (founding.vowed.length > 0) return sameMembers(founding.vowed, members)
  return (
    members.includes(self) &&
    founding.unresolved === 0 &&
    founding.required.every(id => members.includes(id)) &&
    members.length > minConsensus &&
    members.length >= founding.founders &&
    members.every(id => id === self || isUp(id))
  )
}

/** A human-readable reason why this node cannot found yet. */
function whatIsMissing (self: MemberId, statements: ReadonlyMap<MemberId, FounderStatement>): string {
  const own = statements.get(self)
  if (own === undefined || own.unresolved > 0 || own.required.some(id => !statements.has(id))) {
    return 'waiting for all listed nodes'
  }
  if (statements.size <= own.minConsensus) {
    return `waiting for ${own.minConsensus} other nodes (minConsensus), of which ${statements.size - 1} are there`
  }
  if (statements.size < own.founders) {
    return `waiting for ${own.founders} founders, of which ${statements.size} are there`
  }
  return 'waiting for other founders, which lack peers'
}

/** Whether to leave a node out: no founder requires it, and it does not reach all. */
function isStranger (id: MemberId, statement: FounderStatement, set: ReadonlyMap<MemberId, FounderStatement>): boolean {
  for (const [other, { required, vowed }] of set) {
    if (other !== id && (required.includes(id) || vowed.includes(id))) return false
  }
  return [...set.keys()].some(other => other !== id && !statement.connected.includes(other))
}
