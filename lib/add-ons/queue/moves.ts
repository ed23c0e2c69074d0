/**
 * Moves jobs between their states, for producers, workers and operators alike. Each move keeps these invariants:
 *
 * - Of the jobs of a group, exactly the first is in a lane or running. The group has a tail key while it has jobs.
 * - One job holds an id. Its *successor*, if it has one, is in no lane until the holder has ended.
 */
import { putDeath, takeDeath } from './deaths.ts'
import { QueueDraft } from './draft.ts'
import type { StoredJob } from './job.ts'
import {
  dueKeyOf, encodeWaiting, groupPrefix, isDying, laneOf, lanePrefix, parseJob, parseWaiting, PLAIN
} from './job.ts'
import type { Placed } from './lookup.ts'
import { findHolder, findSuccessor } from './lookup.ts'
import type { Storage } from './storage.ts'
import { digitsOf, isDueKey, isPlain, timeOf, timingOf, within } from './storage.ts'
import type { Added } from './types.ts'

/** The keys that adding this job reads first. Loading them together saves round trips. */
export function keysToAdd (storage: Storage, job: StoredJob): string[] {
  const keys = [storage.idKey(job.id), storage.successorKey(job.id), storage.laneKey(laneOf(job))]
  return job.group === undefined ? keys : [...keys, storage.tailKey(job.group)]
}

/** Loads `keys`, and what the endings of these running jobs read, in at most two round trips. */
export async function loadEndings (draft: QueueDraft, jobs: readonly StoredJob[], keys: string[]): Promise<void> {
  const { storage } = draft
  const wanted = new Set<string>()
  const groups = new Map<string, string>()
  for (const job of jobs) {
    if (!holdsId(job)) continue
    wanted.add(storage.successorKey(job.id))
    if (laneOf(job) !== PLAIN) wanted.add(storage.laneKey(laneOf(job)))
    if (job.group === undefined || job.sequence === undefined) continue
    groups.set(job.group, storage.keyAt(groupPrefix(job.group) + digitsOf(job.sequence + 1)))
  }
  await draft.load([...keys, ...wanted, ...groups.values()])
  // Each add to a group writes its tail, so an ending reads that only where it must.
  const emptied = [...groups].filter(([, key]) => draft.loaded(key) === undefined)
  if (emptied.length > 0) await draft.load(emptied.map(([group]) => storage.tailKey(group)))
}

export async function addJob (draft: QueueDraft, job: StoredJob): Promise<Added> {
  const { storage } = draft
  const { id } = job
  await draft.load(keysToAdd(storage, job))
  const isTaken = (draft.loaded(storage.idKey(id)) ?? draft.loaded(storage.successorKey(id))) !== undefined
  if (isTaken) return job.replace === true ? await replace(draft, job) : { id, added: false }
  // A plain job with a generated id is not in the index.
  if (job.replace === true && isDueKey(id) && await findHolder(draft, id) !== undefined) {
    return await replace(draft, job)
  }
  await enqueue(draft, job)
  return { id, added: true }
}

async function replace (draft: QueueDraft, job: StoredJob): Promise<Added> {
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
    // The group keeps it behind the holder, so it can take its place in the order of commits now.
    sequence = successor?.job.sequence ?? await extendGroup(draft, job.group)
    place = groupPrefix(job.group) + digitsOf(sequence)
  }
  storage.putWaiting(draft, place, JSON.stringify({ ...job, sequence }))
  draft.put(storage.successorKey(id), place)
  if (holder === undefined || isPlain(holder.place)) draft.put(storage.watchKey(id), '')
  return { id, added: true, ...successor !== undefined && { replaced: true } }
}

/** The new job keeps the old one's turn, so that frequent changes cannot postpone it for ever. */
async function replaceWaiting (draft: QueueDraft, old: Placed, job: StoredJob): Promise<void> {
  const { storage } = draft
  const dueKey = dueKeyOf(old.place)
  if (old.job.group !== job.group) {
    storage.delWaiting(draft, old.place)
    if (dueKey !== undefined) await advanceGroup(draft, old.job)
    return await enqueue(draft, job)
  }
  const placed = { ...job, sequence: old.job.sequence }
  if (dueKey === undefined) return putHolder(draft, old.place, placed)
  const keepsTurn = isDue(storage, dueKey) && job.dueAt === undefined
  // Workers claim the keys that they have seen, so they would never catch a job whose key changes with each payload.
  if (keepsTurn && old.place === lanePrefix(laneOf(job)) + dueKey) return putHolder(draft, old.place, placed)
  storage.delWaiting(draft, old.place)
  await putInLane(draft, placed, keepsTurn ? storage.keyBeside(dueKey) : undefined)
}

function isDue ({ clock }: Storage, dueKey: string): boolean {
  return timingOf(dueKey) === 'immediate' || timeOf(dueKey) <= clock.now()
}

/** Makes a job whose id is free wait: at the end of its group, or in its lane. */
async function enqueue (draft: QueueDraft, job: StoredJob): Promise<void> {
  const sequence = job.group === undefined ? undefined : await extendGroup(draft, job.group)
  if (sequence === undefined || sequence === 0) await putInLane(draft, { ...job, sequence })
  else putHolder(draft, groupPrefix(job.group as string) + digitsOf(sequence), { ...job, sequence })
}

/** Resolves with the number of the group's new last job: 0 if the group was empty. */
async function extendGroup (draft: QueueDraft, group: string): Promise<number> {
  const key = draft.storage.tailKey(group)
  const sequence = Number(await draft.get(key) ?? -1) + 1
  draft.put(key, String(sequence))
  return sequence
}

/** The first job of a group has gone. The next enters its lane at the end, so groups take turns. */
async function advanceGroup (draft: QueueDraft, { group, sequence }: StoredJob): Promise<void> {
  if (group === undefined || sequence === undefined) return
  const { storage } = draft
  const prefix = storage.keyAt(groupPrefix(group))
  let key = prefix + digitsOf(sequence + 1)
  let text = await draft.get(key)
  if (text === undefined && Number(await draft.get(storage.tailKey(group))) > sequence) {
    // Cancelled jobs have left a gap.
    await draft.flush()
    const [entry] = await storage.entries(draft.tx, { ...within(prefix), gte: key, limit: 1 })
    if (entry !== undefined) [key, text] = entry
  }
  if (text === undefined) return draft.del(storage.tailKey(group))
  const place = key.slice(storage.waitingPrefix.length)
  storage.delWaiting(draft, place)
  await putInLane(draft, { ...parseJob(place, text), group, sequence: Number(key.slice(prefix.length)) })
}

/** Resolves with the job's place. */
async function putInLane (draft: QueueDraft, { dueKey, dueAt, ...job }: StoredJob, key?: string): Promise<string> {
  const { storage } = draft
  const lane = laneOf(job)
  const isDelayed = (dueAt ?? 0) > storage.clock.now()
  const [place, stored] = encodeWaiting(job, key ?? storage.newKey(isDelayed ? dueAt : undefined))
  putHolder(draft, place, stored)
  if (lane !== PLAIN && await draft.get(storage.laneKey(lane)) === undefined) draft.put(storage.laneKey(lane), '')
  return place
}

function putHolder (draft: QueueDraft, place: string, job: StoredJob): void {
  draft.storage.putWaiting(draft, place, JSON.stringify(job))
  draft.put(draft.storage.idKey(job.id), place)
}

/** Whether `release()` has anything to do. A plain job whose id is its due key has no other keys. */
export const holdsId = (job: StoredJob): boolean => job.id !== job.dueKey

/** A job has left its lane, or has run, for the last time. Its id and its group pass on. */
export async function release (draft: QueueDraft, job: StoredJob): Promise<void> {
  if (!holdsId(job)) return
  draft.del(draft.storage.idKey(job.id))
  await adoptSuccessor(draft, job.id)
  await advanceGroup(draft, job)
}

/** Gives a free id to its successor. Resolves with whether a successor still waits for the id. */
export async function adoptSuccessor (draft: QueueDraft, id: string): Promise<boolean> {
  const { storage } = draft
  if (await draft.get(storage.successorKey(id)) === undefined) return false
  if (await draft.get(storage.idKey(id)) !== undefined) return true
  const successor = await findSuccessor(draft, id)
  draft.del(storage.successorKey(id))
  if (successor?.job.sequence !== undefined) draft.put(storage.idKey(id), successor.place)
  else if (successor !== undefined) {
    storage.delWaiting(draft, successor.place)
    await enqueue(draft, successor.job)
  }
  return false
}

/**
 * Makes a job that was running wait again: for `delayMs`, or else at its old turn. Resolves with its place, or with
 * undefined if its successor has replaced it.
 */
export async function requeue (draft: QueueDraft, job: StoredJob, delayMs?: number): Promise<string | undefined> {
  const { storage } = draft
  if (holdsId(job) && !isDying(job) && await draft.get(storage.successorKey(job.id)) !== undefined) {
    await release(draft, job)
    return undefined
  }
  const dueKey = delayMs === undefined
    ? storage.keyBeside(dueKeyOf(job.dueKey ?? '') || digitsOf(0))
    : storage.newKey(storage.clock.now() + delayMs, 'corrected')
  return await putInLane(draft, job, dueKey)
}

/** Moves a job from its lane to a running key, and returns what is stored there. */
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
  await release(draft, job)
}

/** False if there is no such dead job, or if another job with its id is waiting or running. */
export async function revive (draft: QueueDraft, idOrCursor: string): Promise<boolean> {
  const taking = new QueueDraft(draft.storage, draft.tx)
  const job = await takeDeath(taking, idOrCursor)
  if (job === undefined) return false
  const { added } = await addJob(draft, job)
  if (added) await taking.flush()
  return added
}

/** False unless a job with this id was waiting to run. */
export async function cancel (draft: QueueDraft, id: string): Promise<boolean> {
  const { storage } = draft
  const holder = await findHolder(draft, id)
  const successor = await findSuccessor(draft, id)
  if (successor !== undefined) {
    storage.delWaiting(draft, successor.place)
    draft.del(storage.successorKey(id))
  }
  if (holder?.state !== 'waiting' || isDying(holder.job)) return successor !== undefined
  storage.delWaiting(draft, holder.place)
  if (dueKeyOf(holder.place) === undefined) draft.del(storage.idKey(id))
  else await release(draft, { ...holder.job, dueKey: holder.place })
  return true
}

/** Ends the delay or backoff of the jobs that wait with this id. False if there are none. */
export async function runNow (draft: QueueDraft, id: string): Promise<boolean> {
  const found = [await findHolder(draft, id), await findSuccessor(draft, id)]
  const waiting = found.filter((each): each is Placed => each?.state === 'waiting')
  for (const { place } of waiting) await runNowAt(draft, place)
  return waiting.length > 0
}

/**
 * Ends the delay or backoff of the job at this place, which is its `cursor`. It keeps its number in its group, and a
 * job that is due keeps its turn. False if no job waits there.
 */
export async function runNowAt (draft: QueueDraft, place: string): Promise<boolean> {
  const { storage } = draft
  const text = await draft.get(storage.keyAt(place))
  if (text === undefined) return false
  const { dueAt, ...job } = parseWaiting(place, text)
  const dueKey = dueKeyOf(place)
  if (dueKey === undefined) {
    if (dueAt !== undefined) storage.putWaiting(draft, place, JSON.stringify(job))
  } else if (!isDue(storage, dueKey)) {
    storage.delWaiting(draft, place)
    await putInLane(draft, job)
  }
  return true
}
