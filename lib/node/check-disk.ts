import { codes, ReplicatorError } from '../base/errors.ts'
import { samePrefix } from '../core/model/replicated-prefix.ts'
import { staleIdentityError } from '../net/links/peer-incarnations.ts'
import type { Settings } from '../config/options.ts'
import type { RecoveredDisk } from '../store/recovery.ts'
import { levelError, prefixMismatchError, incompatibleError } from './member-changes.ts'

/** Throws if the recovered state is stale, or incompatible with these settings. */
export function checkDisk ({ identity, recovered, stale, part }: RecoveredDisk, settings: Settings): void {
  const { view, accepted, data } = recovered
  if (stale) throw staleIdentityError()
  // A joining node or an observer can hold the cluster's data before it has a view.
  const hasOthers = view === null && accepted === null
    ? recovered.copy !== null || recovered.applied > 0
    : [view, accepted].some(each => each?.members.some(id => id !== identity?.id) === true)
  if (hasOthers && settings.consistency === 'eventual') {
    throw new ReplicatorError(
      codes.notSupported,
      "This database belongs to a cluster with other members: say consistency: 'strong', or leave() and purge it first"
    )
  }
  if (identity !== null) {
    const { id } = identity
    const role = view?.witnesses.includes(id) === true ? 'witness' : 'member'
    if (view?.members.includes(id) === true && role !== settings.role) throw incompatibleError('role', settings.role)
    if (!samePrefix(part, settings.part)) throw prefixMismatchError()
  }
  const level = Math.max(view?.level ?? 1, accepted?.level ?? 1)
  if (level > settings.level) throw levelError(level, settings.level)
  // After a short restart, no new view arrives to trigger the core's schema check.
  const { newest, oldest } = settings.schema
  // A non-member may have missed a schema upgrade, so an old version proves nothing.
  const isMember = identity !== null && view?.members.includes(identity.id) === true
  const isOld = isMember && Math.max(view.schema, accepted?.schema ?? 1) < oldest
  if (isOld || (view !== null && view.schema > newest)) throw incompatibleError('schema', settings.role)
  if (settings.role === 'witness' && data !== '') throw incompatibleError('hasData', settings.role)
}
