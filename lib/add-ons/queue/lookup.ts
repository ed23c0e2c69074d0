/** Finds jobs by their id, and lists them by their state. */
import { QueueDraft } from './draft.ts'
import type { StoredJob } from './job.ts'
import { DEATH_SEPARATOR, dueKeyOf, parseJob, publicJob } from './job.ts'
import type { Storage } from './storage.ts'
import { isDueKey, isPlain, TEXT, timeOf, within } from './storage.ts'
import type { DeadJob, FoundJob, JobState } from './types.ts'

export interface Placed {
  readonly state: JobState
  /** The job's key within its sublevel. */
  readonly place: string
  readonly job: StoredJob
}

/** Each search opens an iterator, and a client has room for so many in each of its transactions. */
const SEARCHES_MAX = 3

const lastSearches = new WeakMap<object, Array<Promise<unknown>>>()

/** The waiting or running job that holds this id. The index does not lead to a running job of the plain lane. */
export async function findHolder (draft: QueueDraft, id: string): Promise<Placed | undefined> {
  const { storage } = draft
  await draft.load([storage.idKey(id), storage.successorKey(id)])
  const place = draft.loaded(storage.idKey(id)) ?? id
  const found = await (place.startsWith('>') ? read(draft, 'running', place.slice(1)) : read(draft, 'waiting', place))
  return found?.job.id === id ? found : undefined
}

export async function findSuccessor (draft: QueueDraft, id: string): Promise<Placed | undefined> {
  const place = await draft.get(draft.storage.successorKey(id))
  return place === undefined ? undefined : await read(draft, 'waiting', place)
}

/** Runs a search when there is room for its iterator, so that a transaction can have any number of them at once. */
export function searchInTurn<Found> (draft: QueueDraft, find: () => Promise<Found>): Promise<Found> {
  const searches = lastSearches.get(draft.tx) ?? []
  const earlier = searches.length < SEARCHES_MAX ? undefined : searches.shift()
  const search = Promise.allSettled([earlier]).then(find)
  lastSearches.set(draft.tx, [...searches, search])
  return search
}

/** Like `findDead()`, for any number of concurrent calls in one transaction. */
export async function findDeadInTurn (draft: QueueDraft, idOrCursor: string): Promise<FoundJob | undefined> {
  const found = await searchInTurn(draft, () => findDead(draft, idOrCursor))
  return found && toFound(found)
}

/** The place of the dead job with this cursor, or those of all that have died with this id. */
export async function findDeadPlaces (draft: QueueDraft, idOrCursor: string): Promise<string[]> {
  const { storage, tx } = draft
  const place = deadPlaceOf(idOrCursor)
  const [first, others] = await Promise.all([
    read(draft, 'dead', place),
    idOrCursor.includes(DEATH_SEPARATOR) ? [] : storage.keysIn(tx, within(storage.deadPrefix + place + DEATH_SEPARATOR))
  ])
  return [...first === undefined ? [] : [place], ...others.map(key => key.slice(storage.deadPrefix.length))]
}

/** The dead job with this cursor, or the last that has died with this id. */
export async function findDead (draft: QueueDraft, idOrCursor: string): Promise<Placed | undefined> {
  const { storage, tx } = draft
  if (idOrCursor.includes(DEATH_SEPARATOR)) return await read(draft, 'dead', deadPlaceOf(idOrCursor))
  const range = { ...within(storage.deadPrefix + idOrCursor + DEATH_SEPARATOR), limit: 1 }
  const [first, others] = await Promise.all([read(draft, 'dead', idOrCursor), storage.entries(tx, range)])
  // In reverse, LevelDB would step over the deleted keys of all jobs that were revived before this one.
  if (others.length === 0) return first
  const [entry] = await storage.entries(tx, { ...range, reverse: true })
  const further = entry && toPlaced('dead', entry[0].slice(storage.deadPrefix.length), entry[1])
  return further === undefined || (first?.job.diedAt ?? 0) > (further.job.diedAt ?? 0) ? first : further
}

export async function getJob (storage: Storage, id: string): Promise<FoundJob | undefined> {
  const found = await storage.read(async tx => {
    const draft = new QueueDraft(storage, tx)
    const holder = await findHolder(draft, id)
    if (holder !== undefined) return holder
    if (draft.loaded(storage.idKey(id)) !== undefined) return await findRunning(draft, id)
    return await findSuccessor(draft, id) ?? await findEnded(draft, id) ??
      (isDueKey(id) ? await findRunning(draft, id) : undefined)
  })
  return found && toFound(found)
}

export async function listJobs (
  storage: Storage, state: JobState, after: string | undefined, limit: number
): Promise<FoundJob[]> {
  const beginsInDue = state === 'waiting' && isPlain(after ?? '')
  const prefixes = beginsInDue ? [storage.duePrefix, storage.waitingPrefix] : [storage[`${state}Prefix`]]
  return (await readPage(storage, state, prefixes, after, limit)).map(toFound)
}

/** The page after all deaths of the id `after`. */
export async function listDead (storage: Storage, after: string | undefined, limit: number): Promise<DeadJob[]> {
  const cursor = after && within(after + DEATH_SEPARATOR).lt
  const page = await readPage(storage, 'dead', [storage.deadPrefix], cursor, limit)
  return page.map(({ job }) => publicJob(job))
}

/** `after` is a cursor within the first of the prefixes. */
function readPage (
  storage: Storage, state: JobState, prefixes: string[], after: string | undefined, limit: number
): Promise<Placed[]> {
  return storage.read(async tx => {
    const page: Placed[] = []
    for (const [i, prefix] of prefixes.entries()) {
      const { gte, lt } = within(prefix)
      const start = i === 0 && after !== undefined ? { gt: prefix + after } : { gte }
      const entries = await storage.entries(tx, { ...start, lt, limit: limit - page.length })
      for (const [key, text] of entries) page.push(toPlaced(state, key.slice(prefix.length), text))
      if (page.length === limit) break
    }
    return page
  })
}

async function findEnded (draft: QueueDraft, id: string): Promise<Placed | undefined> {
  const [dead, done] = await Promise.all([findDead(draft, id), read(draft, 'done', id)])
  return done === undefined || (dead?.job.diedAt ?? 0) > (toFound(done).doneAt ?? 0) ? dead : done
}

async function findRunning ({ storage, tx }: QueueDraft, id: string): Promise<Placed | undefined> {
  const { handle: { db }, runningPrefix } = storage
  for await (const [key, text] of tx.iterator<string, string>({ db, ...within(runningPrefix), ...TEXT })) {
    const found = toPlaced('running', key.slice(runningPrefix.length), text)
    if (found.job.id === id) return found
  }
  return undefined
}

async function read (draft: QueueDraft, state: JobState, place: string): Promise<Placed | undefined> {
  const { storage } = draft
  const text = await draft.get(state === 'waiting' ? storage.keyAt(place) : storage[`${state}Prefix`] + place)
  return text === undefined ? undefined : toPlaced(state, place, text)
}

function toPlaced (state: JobState, place: string, text: string): Placed {
  return { state, place, job: parseJob(place, text) }
}

function toFound ({ state, place, job }: Placed): FoundJob {
  const dueKey = state === 'waiting' ? dueKeyOf(place) : undefined
  const dueAt = dueKey === undefined ? job.dueAt : timeOf(dueKey)
  // The cursor of a death differs from the id, which stands for the last of its deaths.
  const cursor = state === 'dead' && job.ownId === undefined ? place + DEATH_SEPARATOR : place
  return { ...publicJob(job), state, cursor, ...dueAt !== undefined && { dueAt } }
}

function deadPlaceOf (cursor: string): string {
  return cursor.endsWith(DEATH_SEPARATOR) ? cursor.slice(0, -DEATH_SEPARATOR.length) : cursor
}
