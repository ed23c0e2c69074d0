import { AUTOMATIC_LEVEL } from '../core/model/level.ts'
import { lineAt } from '../core/model/lineage.ts'
import { nameOf } from '../core/model/view.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Node } from './node.ts'

/**
 * Waits until the current log is applied and the cluster has protocol level `level`; null if no wait is needed. If the
 * cluster is below `level`, throws for levels up to `AUTOMATIC_LEVEL`. For higher levels, requests an upgrade, and
 * rejects if that fails.
 */
export function reachLevel (node: Node, what: string, level: number): Promise<void> | null {
  if (isBelow(node, level)) {
    if (level > AUTOMATIC_LEVEL) return raiseLevel(node, what, level)
    throw upgradeError(node, what, level)
  }
  const waiting = node.requests.waitForAll()
  // Recheck: the view may only now be known, and after a level upgrade the applied log may still lack a history id.
  return waiting?.then(() =>
    !isBelow(node, level) && hasHistoryId(node) ? undefined : reachLevel(node, what, level) ?? undefined) ?? null
}

async function raiseLevel (node: Node, what: string, level: number): Promise<void> {
  if (!node.info.isObserver) {
    node.input({ type: 'rise', level })
    // Wait for disconnected members, but give up if one runs too old a release.
    await node.requests.until(({ agreement }) => !isBelow(node, level) || agreement.tooOld.length > 0)
  }
  if (isBelow(node, level)) throw upgradeError(node, what, level)
  await reachLevel(node, what, level)
}

function hasHistoryId ({ core }: Node): boolean {
  return core !== null && lineAt(core.lineageApplied, core.applied) !== null
}

/** False while no view is known. */
function isBelow ({ core }: Node, level: number): boolean {
  return (core?.knownView?.level ?? level) < level
}

function upgradeError (node: Node, what: string, level: number): ReplicatorError {
  return new ReplicatorError(
    codes.upgrade,
    `${what} need level ${level}, and this cluster works at level ${node.core?.knownView?.level}: ` +
      remedyOf(node, level),
    { outcome: 'aborted' }
  )
}

function remedyOf ({ core, info }: Node, level: number): string {
  const knownView = core?.knownView ?? null
  if (info.isObserver && level > AUTOMATIC_LEVEL) return "upgrade the members, and remove their option 'level'"
  const names = knownView === null ? [] : core?.agreement.holdingBack.map(id => nameOf(knownView, id) || id) ?? []
  if (names.length === 0) return 'it rises as soon as all members are connected'
  const isAway = level > AUTOMATIC_LEVEL && core?.agreement.tooOld.length === 0
  return `${isAway ? 'it rises as soon as all members are connected, also' : 'upgrade'} ${names.join(', ')}`
}
