import { NEWEST_LEVEL } from '../core/model/level.ts'
import { lineAt } from '../core/model/lineage.ts'
import { nameOf } from '../core/model/view.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Node } from './node.ts'

/**
 * Null, or resolves when everything up to now is applied, and the cluster can do what this needs. Throws at once if
 * some member is too old.
 */
export function reachLevel (node: Node, what: string): Promise<void> | null {
  assertLevel(node, what)
  const waiting = node.requests.waitForAll()
  return waiting === null
    ? null
    : waiting.then(() => {
      assertLevel(node, what)
      // The level may have risen in the meantime: then the log that is applied has no name yet.
      return hasName(node) ? undefined : reachLevel(node, what) ?? undefined
    })
}

function hasName ({ core }: Node): boolean {
  return core !== null && lineAt(core.lineageApplied, core.applied) !== null
}

function assertLevel ({ core }: Node, what: string): void {
  const knownView = core?.knownView ?? null
  if (core === null || knownView === null || knownView.level >= NEWEST_LEVEL) return
  const names = core.agreement.holdingBack.map(id => nameOf(knownView, id) || id)
  const remedy = names.length === 0 ? 'it rises as soon as all members are connected' : `upgrade ${names.join(', ')}`
  throw new ReplicatorError(
    codes.upgrade,
    `${what} need level ${NEWEST_LEVEL}, and this cluster works at level ${knownView.level}: ${remedy}`,
    { outcome: 'aborted' }
  )
}
