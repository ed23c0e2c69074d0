/**
 * Moves jobs between states: waiting → running → done, dead, or waiting again. Each move keeps these invariants:
 *
 * - Only a group's first job is in a band or running. A non-empty group has a tail key.
 * - One job holds an id. Its *successor*, the next job with that id, enters no band until the holder ends.
 * - A successor replaces a holder that would be requeued, unless the holder is only waiting for `onDead`.
 */
import { putDeath, takeDeath } from './dead-letters.ts'
import { QueueDraft } from './draft.ts'
import { extendGroup, loadWithGroup } from './group-sequences.ts'
import type { StoredJob } from './job.ts'
import {
  bandOf, bandPrefix, dueKeyOf, encodeWaiting, groupPrefix, isDying, mayBeDyingAt, parseJob, parseWaiting, PLAIN
} from './job.ts'
import type { Lateness } from './lateness.ts'
import { latenessAt, latenessMark } from './lateness.ts'
import type { LocatedJob } from './lookup.ts'
import { findHolder, findSuccessor, isHeldUnindexed } from './lookup.ts'
import type { Storage } from './storage.ts'
import { digitsOf, isPlain, timeOf, timingOf, within } from './storage.ts'
import type { Added } from './types.ts'

/** A running job's next state. `'returned'` requeues it at its old position. */
export type Destination = 'deleted' | 'done' | 'dead' | 'retry' | 'returned'

/** Loads `keys` together with the keys that `enqueue()` reads, to save round trips. */
export function loadToEnqueue (draft: QueueDraft, job: StoredJob, keys: string[] = []): Promise<void> {
  return loadWithGroup(draft, [...keys, draft.storage.bandKey(bandOf(job))], job.group)
}

/** Prefetches the keys needed to add a job whose id may already be in use. */
export function loadToAdd (draft: QueueDraft, job: StoredJob): Promise<void> {
  return loadToEnqueue(draft, job, [draft.storage.idKey(job.id), draft.storage.successorKey(job.id)])
}

/** Prefetches the keys that `addJob()` reads first. Resolves with whether `dead` has the job's id as a key. */
export async function loadAddition (draft: QueueDraft, job: StoredJob): Promise<boolean> {
  const { storage, tx } = draft
  const [[hasDeaths]] =
    await Promise.all([storage.has(tx, [storage.deadPrefix + job.id]), loadToAdd(draft, job)])
  return hasDeaths === true
}

/**
 * Prefetches into `draft`, in at most two round trips, the keys that are usually read when `endings` are written. Also
 * loads two lists for the caller: all of `keys`, and as many of `jobs` (database keys of waiting jobs) as fit into one
 * read.
 */
export async function loadEndings (
  draft: QueueDraft, endings: ReadonlyArray<{ to: Destination, job: StoredJob }>, keys: string[],
  jobs: readonly string[] = []
): Promise<void> {
  const { storage } = draft
  const wanted = new Set<string>()
  const groups = new Map<string, string>()
  for (const { to, job } of endings) {
    const hasSucceeded = to === 'deleted' || to === 'done'
    if (hasSucceeded && !holdsId(job)) continue
    wanted.add(storage.successorKey(job.id))
    if (hasSucceeded && job.hasDeaths === true) wanted.add(storage.outlivedKey(job.id))
    if (bandOf(job) !== PLAIN) wanted.add(storage.bandKey(bandOf(job)))
    if (job.group === undefined || job.sequence === undefined || !(hasSucceeded || to === 'dead')) continue
    groups.set(job.group, storage.keyAt(groupPrefix(job.group) + digitsOf(job.sequence + 1)))
  }
  await draft.loadWithJobs([...keys, ...wanted], [...groups.values(), ...jobs])
  // Read a group's last sequence number only if no next job was found, since that read conflicts with every add.
  const emptied = [...groups].filter(([, key]) => draft.isLoaded(key) && draft.loaded(key) === undefined)
  if (emptied.length > 0) await draft.load(emptied.map(([group]) => storage.tailKey(group)))
}

/** Adds a job whose id may be in use. */
export async function addJob (draft: QueueDraft, given: StoredJob): Promise<Added> {
  const { id } = given
  const job: StoredJob = await loadAddition(draft, given) ? { ...given, hasDeaths: true } : given
  if (!isIndexed(draft, id) && !await isHeldUnindexed(draft, id)) {
    await enqueue(draft, job)
    return { id, added: true }
  }
  return job.replace === true || await isOnlyDying(draft, id) ? await addToTaken(draft, job) : { id, added: false }
}

/** Adds a revived job. Returns false if its id is taken. */
export async function addRevived (draft: QueueDraft, job: StoredJob): Promise<boolean> {
  await loadToAdd(draft, job)
  if (isIndexed(draft, job.id)) return false
  await enqueue(draft, job)
  return true
}

/** Whether the id index lists a job that holds this id, or waits for it. Both index keys must already be loaded. */
function isIndexed (draft: QueueDraft, id: string): boolean {
  return (draft.loaded(draft.storage.idKey(id)) ?? draft.loaded(draft.storage.successorKey(id))) !== undefined
}

/**
 * Whether the only job with this id is stored as just waiting for `onDead`, so that a new job may use the id. False for
 * a job that `findHolder()` misses.
 */
export async function isOnlyDying (draft: QueueDraft, id: string): Promise<boolean> {
  const { storage } = draft
  await draft.load([storage.idKey(id), storage.successorKey(id)])
  const place = draft.loaded(storage.idKey(id))
  if (place === undefined || draft.loaded(storage.successorKey(id)) !== undefined || !mayBeDyingAt(place)) return false
  const holder = await findHolder(draft, id)
  return holder !== undefined && isDying(holder.job)
}

/** Adds a job whose id is in use. The new job replaces a waiting job with that id, or waits until the id is free. */
async function addToTaken (draft: QueueDraft, job: StoredJob): Promise<Added> {
  const { storage } = draft
  const { id } = job
  await adoptSuccessor(draft, id)
  const holder = await findHolder(draft, id)
  const successor = await findSuccessor(draft, id)
  if (successor === undefined && holder?.state === 'waiting' && !isDying(holder.job)) {
    await replaceWaiting(draft, holder, job)
    return { id, added: true, replaced: true }
  }
  if (successor !== undefined) storage.delWaiting(draft, successor.place)
  let place = `/successor/${id}`
  let sequence: number | undefined
  if (job.group !== undefined && holder?.job.sequence !== undefined && holder.job.group === job.group) {
    // The group already orders the successor after the id's holder, so assign its sequence number now.
    sequence = successor?.job.sequence ?? await extendGroup(draft, job.group)
    place = groupPrefix(job.group) + digitsOf(sequence)
  }
  storage.putWaiting(draft, place, JSON.stringify(asBlocked(storage, job, sequence, successor?.job)))
  draft.put(storage.successorKey(id), place)
  if (holder === undefined || isPlain(holder.place)) draft.put(storage.watchKey(id), '')
  return { id, added: true, ...successor !== undefined && { replaced: true } }
}

async function replaceWaiting (draft: QueueDraft, { place, job: old }: LocatedJob, job: StoredJob): Promise<void> {
  const { storage } = draft
  const dueKey = dueKeyOf(place)
  if (dueKey === undefined) {
    if (old.group === job.group) return putHolder(draft, place, asBlocked(storage, job, old.sequence, old))
    storage.delWaiting(draft, place)
    return await enqueue(draft, job)
  }
  const hasTurn = isDue(storage, dueKey)
  const isSamePlace = old.group === job.group && place === bandPrefix(bandOf(job)) + dueKey && old.attempts === 0
  // Keep the key: workers claim keys they have seen, so a constantly changing key would starve the job.
  if (hasTurn && isSamePlace && job.dueAt === undefined) {
    return putHolder(draft, place, { ...job, sequence: old.sequence })
  }
  storage.delWaiting(draft, place)
  await takeOver(draft, { ...old, dueKey: place }, job, hasTurn)
}

/**
 * Enqueues `job` in place of `old`, which the caller has already removed. If both have the same group, or none, `job`
 * inherits the sequence number. If, in addition, `old` was due (`hasTurn`) and `job` has no delay, `job` inherits the
 * queue position, so that frequent replacements cannot postpone the work forever.
 */
async function takeOver (draft: QueueDraft, old: StoredJob, job: StoredJob, hasTurn: boolean): Promise<string | void> {
  if (old.group !== job.group) {
    await advanceGroup(draft, old)
    return await enqueue(draft, job)
  }
  const { since, isFailing = false } = latenessAt(old.dueKey ?? '')
  const key = hasTurn && job.dueAt === undefined ? keyBeside(draft.storage, old) : undefined
  // A replacement has fresh attempts, so work that keeps failing may never become a dead letter. Mark it, so that
  // `counts()` reports it as late.
  const lateness = { since, isFailing: isFailing || old.attempts > 0 }
  return await putInBand(draft, { ...job, sequence: old.sequence }, key, lateness)
}

/** Returns a new due key at the job's previous queue position. */
function keyBeside (storage: Storage, { dueKey = '' }: StoredJob): string {
  return storage.keyBeside(dueKeyOf(dueKey) || digitsOf(0))
}

/**
 * Returns the stored form of a job that must wait for another job. Unless the job has a delay, `dueKey` is set to the
 * current time, from which lateness is measured. A replacement keeps the time of the `replaced` job.
 */
function asBlocked (storage: Storage, job: StoredJob, sequence: number | undefined, replaced?: StoredJob): StoredJob {
  if (job.dueAt !== undefined) return { ...job, sequence, dueKey: undefined }
  return { ...job, sequence, dueKey: replaced?.dueKey ?? digitsOf(storage.clock.now()) }
}

function isDue ({ clock }: Storage, dueKey: string): boolean {
  return timingOf(dueKey) === 'immediate' || timeOf(dueKey) <= clock.now()
}

/** Enqueues a job whose id is free: behind the other jobs of its group, if any, or else where workers can claim it. */
export async function enqueue (draft: QueueDraft, job: StoredJob): Promise<void> {
  const { storage } = draft
  const sequence = job.group === undefined ? undefined : await extendGroup(draft, job.group)
  if (sequence === undefined || sequence === 0) await putInBand(draft, { ...job, sequence })
  else putHolder(draft, groupPrefix(job.group as string) + digitsOf(sequence), asBlocked(storage, job, sequence))
}

/** Moves the group's next job, if any, into a band. It gets a new position, so that groups take turns. */
async function advanceGroup (draft: QueueDraft, { group, sequence, dueKey = '' }: StoredJob): Promise<void> {
  if (group === undefined || sequence === undefined) return
  const { storage } = draft
  const prefix = storage.keyAt(groupPrefix(group))
  let key = prefix + digitsOf(sequence + 1)
  let text = await draft.get(key)
  const tail = text === undefined ? Number(await draft.get(storage.tailKey(group)) ?? -1) : sequence
  if (tail !== sequence) {
    // Scan for the next job: cancelled jobs left a gap, or a raw write lowered the group's last sequence number.
    await draft.flush()
    const gte = tail > sequence ? key : prefix
    const [entry] = await storage.entries(draft.tx, { ...within(prefix), gte, limit: 1 })
    if (entry !== undefined) [key, text] = entry
  }
  if (text === undefined) return draft.del(storage.tailKey(group))
  const place = key.slice(storage.waitingPrefix.length)
  storage.delWaiting(draft, place)
  const job = { ...parseJob(place, text), group, sequence: Number(key.slice(prefix.length)) }
  // Measure the job's lateness from no earlier than its predecessor's. Older releases may have stored no time.
  const own = job.dueAt ?? (job.dueKey === undefined ? Infinity : timeOf(job.dueKey))
  await putInBand(draft, job, undefined, { since: Math.max(own, latenessAt(dueKey).since ?? 0) })
}

/**
 * Stores a job where workers can claim it, and returns the job's key within the sublevel. `key` sets the job's position
 * in the queue. `lateness` says when the work was originally due, for `counts()`; a delayed job ignores it.
 */
async function putInBand (
  draft: QueueDraft, { dueKey, dueAt, ...job }: StoredJob, key?: string, lateness: Lateness = {}
): Promise<string> {
  const { storage } = draft
  const band = bandOf(job)
  const isDelayed = (dueAt ?? 0) > storage.clock.now()
  const { since = Infinity, isFailing = false } = isDelayed ? {} as Lateness : lateness
  const turn = key ?? storage.newKey(isDelayed ? dueAt : undefined)
  const mark = band === PLAIN ? '' : latenessMark(Math.min(since, timeOf(turn)), isFailing, job.group)
  const [place, stored] = encodeWaiting(job, turn + mark)
  putHolder(draft, place, stored)
  if (band !== PLAIN && await draft.get(storage.bandKey(band)) === undefined) draft.put(storage.bandKey(band), '')
  return place
}

function putHolder (draft: QueueDraft, place: string, job: StoredJob): void {
  draft.storage.putWaiting(draft, place, JSON.stringify(job))
  draft.put(draft.storage.idKey(job.id), place)
}

/**
 * Whether this running job may have an id index entry or a group to release. False if the job's id is the generated key
 * under which it waited: such a job has neither.
 */
export const holdsId = (job: StoredJob): boolean => job.id !== job.dueKey

/** Releases the id and group of a finished or cancelled job to the next jobs. */
export async function release (draft: QueueDraft, job: StoredJob): Promise<void> {
  if (!holdsId(job)) return
  draft.del(draft.storage.idKey(job.id))
  await passIdOn(draft, job.id)
  await advanceGroup(draft, job)
}

/** If the id has become free, enqueues its successor. Resolves with whether a successor is still waiting. */
export async function adoptSuccessor (draft: QueueDraft, id: string): Promise<boolean> {
  const { storage } = draft
  if (await draft.get(storage.successorKey(id)) === undefined) return false
  if (await draft.get(storage.idKey(id)) !== undefined || await isHeldUnindexed(draft, id)) return true
  await passIdOn(draft, id)
  return false
}

/** Gives an id that has become free to the job that is waiting for it, if any. */
async function passIdOn (draft: QueueDraft, id: string): Promise<void> {
  const { storage } = draft
  if (await draft.get(storage.successorKey(id)) === undefined) return
  const successor = await findSuccessor(draft, id)
  draft.del(storage.successorKey(id))
  if (successor?.job.sequence !== undefined) draft.put(storage.idKey(id), successor.place)
  else if (successor !== undefined) {
    storage.delWaiting(draft, successor.place)
    await enqueue(draft, successor.job)
  }
}

/**
 * Requeues a running job: after `delayMs`, or else at its old position. If a newer job with the same id is waiting,
 * enqueues that one instead, unless `job` still has to run `onDead`. Resolves with the enqueued job's key within its
 * sublevel, or with undefined if the newer job is in a different group.
 */
export async function requeue (draft: QueueDraft, job: StoredJob, delayMs?: number): Promise<string | void> {
  const { storage } = draft
  const successor = isDying(job) ? undefined : await findSuccessor(draft, job.id)
  if (successor !== undefined) {
    deleteSuccessor(draft, successor)
    return await takeOver(draft, job, successor.job, delayMs === undefined)
  }
  const key =
    delayMs === undefined ? keyBeside(storage, job) : storage.newKey(storage.clock.now() + delayMs, 'corrected')
  return await putInBand(draft, job, key, latenessAt(job.dueKey ?? ''))
}

function deleteSuccessor (draft: QueueDraft, { place, job }: LocatedJob): void {
  draft.storage.delWaiting(draft, place)
  draft.del(draft.storage.successorKey(job.id))
}

/** Moves the waiting job at `place` to `key` in the sublevel `running`, and returns the stored JSON. */
export function putRunning (draft: QueueDraft, key: string, job: StoredJob, place: string): string {
  const { storage } = draft
  const text = JSON.stringify(job)
  storage.delWaiting(draft, place)
  draft.put(key, text)
  if (!isPlain(place)) draft.put(storage.idKey(job.id), `>${key.slice(storage.runningPrefix.length)}`)
  return text
}

export async function putDead (draft: QueueDraft, job: StoredJob, keepMs: number): Promise<void> {
  await putDeath(draft, job, keepMs)
  const successor = await findSuccessor(draft, job.id)
  if (successor !== undefined) {
    draft.storage.putWaiting(draft, successor.place, JSON.stringify({ ...successor.job, hasDeaths: true }))
  }
  await (holdsId(job) ? release(draft, job) : passIdOn(draft, job.id))
}

/** Requeues a dead job. Returns false if there is none, or if another job with its id is waiting or running. */
export async function revive (draft: QueueDraft, idOrCursor: string): Promise<boolean> {
  const taking = new QueueDraft(draft.storage, draft.tx)
  const job = await takeDeath(taking, idOrCursor)
  if (job === undefined) return false
  const added = await addRevived(draft, job)
  if (added) await taking.flush()
  return added
}

/** Deletes the waiting jobs with this id, except one that only awaits `onDead`. Returns whether it deleted any. */
export async function cancel (draft: QueueDraft, id: string): Promise<boolean> {
  const { storage } = draft
  const holder = await findHolder(draft, id)
  const successor = await findSuccessor(draft, id)
  if (successor !== undefined) deleteSuccessor(draft, successor)
  if (holder?.state !== 'waiting' || isDying(holder.job)) return successor !== undefined
  storage.delWaiting(draft, holder.place)
  if (dueKeyOf(holder.place) === undefined) draft.del(storage.idKey(id))
  else await release(draft, { ...holder.job, dueKey: holder.place })
  return true
}

/** Ends the delay or backoff of the jobs that wait with this id. False if there are none. */
export async function runNow (draft: QueueDraft, id: string): Promise<boolean> {
  const found = [await findHolder(draft, id), await findSuccessor(draft, id)]
  const waiting = found.filter((each): each is LocatedJob => each?.state === 'waiting')
  for (const { place } of waiting) await runNowAt(draft, place)
  return waiting.length > 0
}

/**
 * Ends the delay or backoff of the waiting job with the key `place`. Keeps the order of its group, and the position of
 * a job that is already due. Returns false if no job waits there.
 */
export async function runNowAt (draft: QueueDraft, place: string): Promise<boolean> {
  const { storage } = draft
  const text = await draft.get(storage.keyAt(place))
  if (text === undefined) return false
  const { dueAt, ...job } = parseWaiting(place, text)
  const dueKey = dueKeyOf(place)
  if (dueKey === undefined) {
    if (dueAt === undefined) return true
    const since = Math.min(dueAt, storage.clock.now())
    storage.putWaiting(draft, place, JSON.stringify({ ...job, dueKey: digitsOf(since) }))
  } else if (!isDue(storage, dueKey)) {
    storage.delWaiting(draft, place)
    await putInBand(draft, job, undefined, latenessAt(dueKey))
  }
  return true
}
