/** Turns `stats().failureTolerance` into human-readable text and warnings. */
import type { ReplicatorStats } from '../../replicator/stats.ts'
import { counted } from './format.ts'
import type { Remark } from './health.ts'

export interface FailureTolerance {
  /** How many more members may fail before writes stop on the node that was asked. */
  members: number
  /** `members` as a sentence, which mentions `minConsensus` if lowering it would allow more failures. */
  text: string
}

/** How many members could fail if all were live: by the rule of the majority, and by `minConsensus`. */
function limitsOf ({ members, witnesses, minConsensus }: ReplicatorStats): { byMajority: number, byOption: number } {
  return {
    byMajority: Math.floor((members.length - 1) / 2),
    byOption: members.length - witnesses.length - 1 - minConsensus
  }
}

/** Null on witnesses and observers, and without other members. `canFailOver` is about the program of `run`. */
export function describeTolerance (stats: ReplicatorStats, canFailOver = true): FailureTolerance | null {
  const { failureTolerance: members, minConsensus, hasMinConsensus } = stats
  if (members === null || stats.members.length === 1) return null
  if (members > 0 && !canFailOver) {
    const text = `The data would survive ${counted(members, 'member failure')}, but the program has no standby`
    return { members, text }
  }
  const { byMajority, byOption } = limitsOf(stats)
  const cause = hasMinConsensus ? `minConsensus is ${minConsensus}` : 'without minConsensus, writes need all members'
  const tolerance =
    members === 0 ? 'One more failure would stop writes' : `Can tolerate ${counted(members, 'member failure')}`
  return { members, text: `${tolerance}${byOption < byMajority ? `: ${cause}` : ''}` }
}

/**
 * A `minConsensus` that leaves no member to spare is most likely left over from a larger cluster. Without the option,
 * waiting for all members is the documented default, and no fault. Nor is it one with two members, which need each
 * other for a majority whatever the option says.
 */
export function remarksOnTolerance (stats: ReplicatorStats): Remark[] {
  const { failureTolerance, minConsensus, hasMinConsensus } = stats
  const { byMajority, byOption } = limitsOf(stats)
  if (failureTolerance === null || !hasMinConsensus || minConsensus === 0 || byOption !== 0) return []
  const advice = byMajority === 0 ? 'add a member' : 'lower it, or add a member'
  const text = `The next restart or failure stops writes, since minConsensus is ${minConsensus}, ` +
    `and ${minConsensus + 1} members hold the data: ${advice}`
  return [{ health: byMajority === 0 ? 'good' : 'fair', text }]
}
