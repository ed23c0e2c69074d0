/** Finds jobs by their id, and lists them by their state. */
import type { DeadLetter } from './dead-letters.ts'
import { findFinalDeath, listDeaths, listLatest } from './dead-letters.ts'
import { QueueDraft } from './draft.ts'
import type { StoredJob } from './job.ts'
import { dueKeyOf, isDying, parseJob, parseWaiting, publicJob, runningKeyMayHave } from './job.ts'
import type { Storage } from './storage.ts'
import { isDueKey, isPlain, TEXT, timeOf, within } from './storage.ts'
import type { DeadJob, FoundJob, JobState } from './types.ts'

export interface LocatedJob {
  readonly state: JobState
  /** The job's key within its sublevel; for a dead job, its cursor. */
  readonly place: string
  readonly job: StoredJob
}

/** The most concurrent `queueSearch()` searches per transaction, because a client has a limit on open iterators. */
const SEARCHES_MAX = 3

/** The batch size for reading running jobs in search of an id. */
const CANDIDATES_MAX = 64

const lastSearches = new WeakMap<object, Array<Promise<unknown>>>()

/**
 * Finds the job that holds this id, through the id index or under the key `id`. Running jobs claimed from the sublevel
 * `due` are missed, because the index lacks their running keys.
 */
export async function findHolder (draft: QueueDraft, id: string): Promise<LocatedJob | undefined> {
  const { storage } = draft
  await draft.load([storage.idKey(id), storage.successorKey(id)])
  const place = draft.loaded(storage.idKey(id)) ?? id
  const found = await (place.startsWith('>') ? read(draft, 'running', place.slice(1)) : read(draft, 'waiting', place))
  return found?.job.id === id ? found : undefined
}

export async function findSuccessor (draft: QueueDraft, id: string): Promise<LocatedJob | undefined> {
  const place = await draft.get(draft.storage.successorKey(id))
  return place === undefined ? undefined : await read(draft, 'waiting', place)
}

/**
 * Whether a waiting or running job has this generated id. Generated ids can be missing from the id index, so this lists
 * the running jobs, outside the transaction to avoid conflicts with claims. If the job is requeued during the listing,
 * its new index entry makes the transaction conflict.
 */
export async function isHeldUnindexed (draft: QueueDraft, id: string): Promise<boolean> {
  if (!isDueKey(id)) return false
  if (await findHolder(draft, id) !== undefined) return true
  const { handle: { db }, runningPrefix } = draft.storage
  const keys = await queueSearch(draft, () => db.keys<string>({ ...within(runningPrefix), ...TEXT }).all())
  return await findAmongRunning(draft, id, keys) !== undefined
}

/** Runs a search, limiting each transaction to `SEARCHES_MAX` concurrent ones. */
export function queueSearch<Found> (draft: QueueDraft, find: () => Promise<Found>): Promise<Found> {
  const searches = lastSearches.get(draft.tx) ?? []
  const earlier = searches.length < SEARCHES_MAX ? undefined : searches.shift()
  const search = Promise.allSettled([earlier]).then(find)
  lastSearches.set(draft.tx, [...searches, search])
  return search
}

export async function getJob (storage: Storage, id: string): Promise<FoundJob | undefined> {
  const found = await storage.read(async tx => {
    const draft = new QueueDraft(storage, tx)
    const holder = await findHolder(draft, id)
    const isIndexed = draft.loaded(storage.idKey(id)) !== undefined
    const hasSuccessor = draft.loaded(storage.successorKey(id)) !== undefined
    if (!isIndexed && !hasSuccessor) {
      return holder ?? await findEnded(draft, id) ?? (isDueKey(id) ? await findRunning(draft, id) : undefined)
    }
    const first = holder ?? await findRunning(draft, id)
    // A job that only awaits `onDead` never runs again, so prefer the next job with its id.
    return first === undefined || isDying(first.job) ? await findSuccessor(draft, id) ?? first : first
  })
  return found && toFound(found)
}

export async function listJobs (
  storage: Storage, state: JobState, after: string | undefined, limit: number
): Promise<FoundJob[]> {
  if (state === 'dead') {
    const deaths = await storage.read(tx => listDeaths(new QueueDraft(storage, tx), after, limit))
    return deaths.map(death => toFound(locatedDeath(death)))
  }
  const beginsInDue = state === 'waiting' && isPlain(after ?? '')
  const prefixes = beginsInDue ? [storage.duePrefix, storage.waitingPrefix] : [storage[`${state}Prefix`]]
  return (await readPage(storage, state, prefixes, after, limit)).map(toFound)
}

/** Lists the latest dead job of each id, starting after the id `after`. */
export async function listDead (storage: Storage, after: string | undefined, limit: number): Promise<DeadJob[]> {
  const deaths = await storage.read(tx => listLatest(new QueueDraft(storage, tx), after, limit))
  return deaths.map(({ job }) => publicJob(job))
}

/** Reads up to `limit` jobs from the prefixes, in order. The cursor `after` applies only to the first prefix. */
function readPage (
  storage: Storage, state: JobState, prefixes: string[], after: string | undefined, limit: number
): Promise<LocatedJob[]> {
  return storage.read(async tx => {
    const page: LocatedJob[] = []
    for (const [i, prefix] of prefixes.entries()) {
      const { gte, lt } = within(prefix)
      const start = i === 0 && after !== undefined ? { gt: prefix + after } : { gte }
      const entries = await storage.entries(tx, { ...start, lt, limit: limit - page.length })
      for (const [key, text] of entries) page.push(toLocated(state, key.slice(prefix.length), text))
      if (page.length === limit) break
    }
    return page
  })
}

async function findEnded (draft: QueueDraft, id: string): Promise<LocatedJob | undefined> {
  const [death, done] = await Promise.all([findFinalDeath(draft, id), read(draft, 'done', id)])
  const dead = death && locatedDeath(death)
  return done === undefined || (dead?.job.diedAt ?? 0) > (toFound(done).doneAt ?? 0) ? dead : done
}

async function findRunning (draft: QueueDraft, id: string): Promise<LocatedJob | undefined> {
  const { storage, tx } = draft
  return await findAmongRunning(draft, id, await storage.keysIn(tx, within(storage.runningPrefix)))
}

/** Finds the job with this id among the running jobs at `keys`. Only considers jobs claimed from the sublevel `due`. */
async function findAmongRunning (draft: QueueDraft, id: string, keys: string[]): Promise<LocatedJob | undefined> {
  const { runningPrefix } = draft.storage
  const places = keys.map(key => key.slice(runningPrefix.length)).filter(runningKeyMayHave(id))
  while (places.length > 0) {
    const some = places.splice(0, CANDIDATES_MAX)
    await draft.load(some.map(place => runningPrefix + place))
    const jobs = await Promise.all(some.map(place => read(draft, 'running', place)))
    const found = jobs.find(each => each?.job.id === id)
    if (found !== undefined) return found
  }
  return undefined
}

async function read (draft: QueueDraft, state: JobState, place: string): Promise<LocatedJob | undefined> {
  const { storage } = draft
  const text = await draft.get(state === 'waiting' ? storage.keyAt(place) : storage[`${state}Prefix`] + place)
  return text === undefined ? undefined : toLocated(state, place, text)
}

function toLocated (state: JobState, place: string, text: string): LocatedJob {
  return { state, place, job: state === 'waiting' ? parseWaiting(place, text) : parseJob(place, text) }
}

function locatedDeath ({ cursor, job }: DeadLetter): LocatedJob {
  return { state: 'dead', place: cursor, job }
}

function toFound ({ state, place, job }: LocatedJob): FoundJob {
  const dueKey = state === 'waiting' ? dueKeyOf(place) : undefined
  const dueAt = dueKey === undefined ? job.dueAt : timeOf(dueKey)
  return { ...publicJob(job), state, cursor: place, ...dueAt !== undefined && { dueAt } }
}
