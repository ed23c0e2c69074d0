import type { Mutant } from './index.ts'

const [MODEL, SIMULATOR, RULES, ROLLBACKS] = ['property/exchange-model', 'sim/exchange', 'unit/add-ons/exchange/rules', 'sim/exchange-rollbacks']
const HANDOVER = 'unit/add-ons/exchange/handover'

/** The rule in `spec/exchange.md`, what is wrong, the test that notices, and the edit in `lib/add-ons/exchange`. */
const bugs: Array<[rule: number, name: string, test: string, file: string, find: string, replace: string]> = [
  [1, 'the head is not read', SIMULATOR, 'steps.ts', '[keys.head, RESTORING, ...', '[RESTORING, ...'],
  [1, 'the log leaves the head behind', RULES, 'site.ts', 'draft.isDirty ||= this.isLate', ''],
  [2, 'overwritten keys are not read', RULES, 'steps.ts', ', ...draft.guarded]', ']'],
  [2, 'keys whose value stays are not read', RULES, 'draft.ts', ' || slot.row.versions.some(({ isShown }) => !isShown)', ''],
  [2, 'an import does not wait for the end of the log', RULES, 'site.ts', '!isCurrent || head.isHeld', 'head.isHeld'],
  [3, 'imports are taken for local writes', RULES, '../../replicator/kernel/raw-snapshot.ts', ' || isImport(entry.body)', ''],
  [4, 'a comparison misses deletions', RULES, 'model/row.ts', "shown.ends <= now) ? 'expiry' : 'write'", "shown.ends <= now) ? 'expiry' : null"],
  [4, 'differences are dated now', RULES, 'local.ts', 'Math.max(1, head.time))', 'snapshot.stamp.time)'],
  [5, 'adopted data are dated', RULES, 'model/head.ts', 'scan: { from, time: 0 }', 'scan: { from, time }'],
  [5, 'an adopted value gets no tombstone of its own', MODEL, 'model/row.ts', '!isAdopted(version)), tombstone(author, SYNTHETIC_TIME)]', '!isAdopted(version))]'],
  [6, 'a site goes on with its stored writer', RULES, 'steps.ts', '!== writer.counter) return this.#rotateWriter()', `!== writer.counter) {
      const [own] = vector
      if (own === undefined) this.#rotateWriter()
      else this.writer = newWriter(...own)
      return
    }`],
  [6, 'a ticket is enough', HANDOVER, '../../replicator/writer-handover.ts', ' || await this.#highestCounter(id, signal) !== counter', ''],
  [6, 'a reopened database ignores who has its ticket', HANDOVER, '../../replicator/writer-handover.ts', 'isUnused ? current : null', 'current'],
  [19, 'a rolled-back site goes on with its writer', ROLLBACKS, 'steps.ts', 'if (verdict === null) return', 'if (verdict !== undefined) return writer.unexplained.clear()'],
  [19, 'reused dots stay in the vector', ROLLBACKS, 'rollback.ts', 'head.vector = lowered(head.vector, writer, confirmed)', ''],
  [19, 'vectors on a stream are not observed', ROLLBACKS, 'stream/site-session.ts', 'this.#parts.replica.observe?.(channel.theirs.vector)', ''],
  [19, 'vectors in a folder are not observed', ROLLBACKS, 'folder/catalog.ts', 'this.#replica.observe?.(delta.vector)', ''],
  [7, 'a join drops what the other has not seen', MODEL, 'model/row.ts', '!hasDot(theirs, version) || isListed(version)', 'isListed(version)'],
  [7, 'a join brings back what was replaced here', MODEL, 'model/row.ts', ' && !hasDot(ours, dot)', ''],
  [8, 'values are merged in the order of their arrival', MODEL, 'model/row.ts', '!== 0).sort(compareVersions)', '!== 0).sort((a, b) => live.indexOf(a) - live.indexOf(b))'],
  [8, 'writes are dated by the log', RULES, '../../replicator/kernel/raw-snapshot.ts', '? logTime - aheadMs', '? logTime'],
  [8, 'a start does not merge again', RULES, 'run.ts', 'let mergedSchema = 0', 'let mergedSchema = 1'],
  [9, 'a local write replaces versions that were not shown', RULES, 'model/row.ts', 'filter(({ isShown }) => !isShown)', 'filter(() => false)'],
  [10, 'half a batch is exported', RULES, 'model/head.ts', 'place.done === 0 && ', ''],
  [10, 'half an import is exported', RULES, 'model/head.ts', ' && inbox?.next == null', ''],
  [11, 'a continued delta is applied without what has changed since', RULES, 'inbox.ts', '(phase === undefined || covers(', '(true || covers('],
  [11, 'all segments are joined by the last header', RULES, 'inbox.ts', 'keys, head, next.piece)', 'keys, head, asParked(inbox).end - 1)'],
  [12, 'a displaced delta is deleted', RULES, 'parked.ts', '!canPark && head.inbox.first === undefined', 'true'],
  [11, 'since is not checked', RULES, 'inbox.ts', "if (!covers(head.vector, header.since)) return 'stale'", ''],
  [12, 'a piece may be missing', RULES, 'inbox.ts', "if (number > (own?.pieces ?? 0)) return 'stale'", ''],
  [13, 'collection raises no horizon', SIMULATOR, 'upkeep.ts', 'head.horizon = union(head.horizon, horizon)', ''],
  [13, 'the horizon is passed on only in full deltas', RULES, 'inbox.ts', 'head.horizon = union(head.horizon, horizon)', 'if (!covers(arguments[1].since, horizon)) head.horizon = union(head.horizon, horizon)'],
  [13, 'a full delta leaves unlisted keys alone', SIMULATOR, 'inbox.ts', 'own.filter(key => !listed.has(keyString(key)))', 'own.filter(() => false)'],
  [14, 'any site ends a version for all', RULES, 'model/row.ts', 'version.isOwn ? tombstone', 'true ? tombstone'],
  [14, 'expiry is a deletion', RULES, '../../replicator/kernel/raw-snapshot.ts', 'entry.origin === SYSTEM_ORIGIN', 'false'],
  [15, 'an overwritten ephemeral key is still renewed', RULES, 'model/row.ts', "!isThere && version.kind === 'ephemeral'", 'false'],
  [15, 'a renewal revives a deleted key', MODEL, 'model/row.ts', 'withoutRevoked(current, author), author', 'current, author'],
  [15, 'a later write drops a revocation', MODEL, 'model/row.ts', '[...earlier, ...added.map(', '[...added.map('],
  [15, 'two writes share a time', RULES, 'model/row.ts', 'time = last + 1', 'continue'],
  [15, 'ephemeral keys travel without a TTL', RULES, 'model/row.ts', "kind === 'ephemeral' ? leaseMs :", "kind === 'ephemeral' ? null :"],
  [16, 'the range of a delta is not checked', RULES, 'model/admission.ts', '!isSameRange(header.range, range)', 'false'],
  [16, 'a stored range is not checked', RULES, 'head-cache.ts', 'isSameRange(known.range, range)', 'true'],
  [17, 'steps run during a restore', RULES, 'head-cache.ts', 'restoring !== undefined', 'false'],
  [18, 'a start audits nothing', RULES, 'site.ts', 'if (this.head === null) beginAudit(head)', ''],
  [18, 'a reset is a local deletion', RULES, 'site.ts', 'if (head.wiping !== null) return await this.#wipe(draft)', 'head.wiping = null']
]

export const exchangeMutants: readonly Mutant[] = bugs.map(([rule, name, test, file, find, replace]) =>
  ({ name: `exchange, rule ${rule}: ${name}`, test: `test/${test}.test.ts`, file: `lib/add-ons/exchange/${file}`, find, replace }))
