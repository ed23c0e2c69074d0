/**
 * Stores and finds dead letters: one record for each death of a job. See `spec/queues.md`, "Deaths".
 *
 * Each has a stable cursor: the job id, and a suffix that orders the deaths of that id. An id refers to its *latest*
 * death. After a revival by id, earlier deaths can be revived only by cursor, so that repeating the call runs no older
 * payload.
 *
 * A later success of the id *outlives* its deaths. They are still listed, counted and revived, but `get()` omits them.
 */
import { toBytes } from '../../base/text.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { QueueDraft } from './draft.ts'
import type { StoredJob } from './job.ts'
import { DEATH_SEPARATOR, parseJob, publicJob } from './job.ts'
import type { Range, Storage } from './storage.ts'
import { digitsOf, parseObject, TEXT, timeOf, within } from './storage.ts'

export interface DeadLetter {
  readonly id: string
  readonly cursor: string
  readonly key: string
  readonly text: string
  readonly job: StoredJob
}

interface Outlived {
  /**
   * `get()` hides the id's dead letters whose cursor suffix sorts at or before this bound, because a job with the id
   * has succeeded since they died.
   */
  readonly suffix: string
  /** Set if a job with this id has died since `suffix` was stored, so that the next success must advance `suffix`. */
  readonly hasDiedSince?: boolean
}

/** A suffix of a dead letter's `dueKey`, set if `putDeath()` found no earlier death of the id. */
const FIRST_DEATH_MARK = '+'

export const idOfDeath = (idOrCursor: string): string => idOrCursor.split(DEATH_SEPARATOR, 1)[0] as string
const isCursor = (idOrCursor: string): boolean => idOrCursor.includes(DEATH_SEPARATOR)
const suffixOf = (cursor: string): string => cursor.slice(idOfDeath(cursor).length + DEATH_SEPARATOR.length)
const hasPredecessor = ({ job: { dueKey } }: DeadLetter): boolean =>
  dueKey !== undefined && !dueKey.endsWith(FIRST_DEATH_MARK)

/** The keys that `putDeath()` reads first. A caller can load them along with its own reads, to save a round trip. */
export function deathKeysOf (storage: Storage, id: string): string[] {
  return [storage.deadPrefix + id, storage.revivedKey(id), storage.outlivedKey(id)]
}

/** Stores a dead job under its id, the only key where 0.6.0 looks. A dead letter already there is moved aside. */
export async function putDeath (draft: QueueDraft, job: StoredJob, keepMs: number): Promise<void> {
  const { storage } = draft
  await draft.load(deathKeysOf(storage, job.id))
  const previous = await moveToEarlier(draft, job.id)
  const outlived = await readOutlived(draft, job.id)
  const cursors = [previous?.cursor, draft.loaded(storage.revivedKey(job.id))].filter(cursor => cursor !== undefined)
  const before = [...cursors.map(suffixOf), ...outlived === undefined ? [] : [outlived.suffix]]
  // Make the new cursor sort after those of the id's earlier dead letters, even if the workers' clocks differ.
  const time = Math.max(storage.clock.now(), ...before.map(suffix => timeOf(suffix) + 1))
  // A job with a group also needs a `dueKey`, to order the group's dead letters within one millisecond.
  const isOrdered = before.length > 0 || job.group !== undefined
  const mark = before.length > 0 ? '' : FIRST_DEATH_MARK
  const dead = { ...publicJob(job), ...isOrdered && { dueKey: storage.newKey(time) + mark } }
  put(draft, storage.deadPrefix + job.id, JSON.stringify(dead), keepMs)
  if (outlived === undefined) return
  const key = storage.outlivedKey(job.id)
  draft.put(key, JSON.stringify({ ...outlived, hasDiedSince: true }), Math.max(1, await draft.timeLeft(key)))
}

/**
 * Records that a job with this id has succeeded, so that `get()` hides the id's earlier dead letters. An existing
 * record is rewritten only if a job with this id has died since.
 */
export async function outliveDeaths (draft: QueueDraft, id: string, keepMs: number): Promise<void> {
  const { storage } = draft
  const outlived = await readOutlived(draft, id)
  if (outlived !== undefined && outlived.hasDiedSince !== true) return
  const death = await read(draft, storage.deadPrefix + id)
  // Use at least the current time, so that the record covers the id's other dead letters without scanning for them.
  const suffix = [digitsOf(storage.clock.now()), suffixOf(death?.cursor ?? ''), outlived?.suffix ?? ''].sort().at(-1)
  const leftMs = death === undefined ? 0 : await draft.timeLeft(death.key)
  draft.put(storage.outlivedKey(id), JSON.stringify({ suffix }), Math.max(keepMs, leftMs))
}

/** Finds the id's latest dead letter, unless the id has succeeded since. */
export async function findFinalDeath (draft: QueueDraft, id: string): Promise<DeadLetter | undefined> {
  const [death, outlived] = await Promise.all([findDeath(draft, id), readOutlived(draft, id)])
  return death !== undefined && suffixOf(death.cursor) > (outlived?.suffix ?? '') ? death : undefined
}

async function readOutlived (draft: QueueDraft, id: string): Promise<Outlived | undefined> {
  const stored = parseObject(await draft.get(draft.storage.outlivedKey(id)) ?? 'null')
  return typeof stored?.suffix === 'string' ? stored as Outlived : undefined
}

/** Moves the dead letter whose key is `id`, if any, to the sublevel `dead+earlier`, and returns it. */
export async function moveToEarlier (draft: QueueDraft, id: string): Promise<DeadLetter | undefined> {
  const death = await read(draft, draft.storage.deadPrefix + id)
  if (death !== undefined) await move(draft, death, draft.storage.earlierPrefix + death.cursor)
  return death
}

/** Finds a dead letter by cursor, or a job id's latest. A search by id skips those left by `deleteLatest()`. */
export async function findDeath (draft: QueueDraft, idOrCursor: string): Promise<DeadLetter | undefined> {
  const { storage } = draft
  if (!isCursor(idOrCursor)) {
    const [[last], revived] =
      await Promise.all([readLastTwoDeaths(draft, idOrCursor), draft.get(storage.revivedKey(idOrCursor))])
    return last !== undefined && last.cursor > (revived ?? '') ? last : undefined
  }
  const { deadPrefix, earlierPrefix } = storage
  const keys = [deadPrefix + idOfDeath(idOrCursor), deadPrefix + idOrCursor, earlierPrefix + idOrCursor]
  // In 0.7.0, the cursor of an id's first death has an empty suffix.
  const isFirst = (death: DeadLetter): boolean => suffixOf(idOrCursor) === '' && !hasPredecessor(death)
  return (await readAll(draft, keys)).find(death => death.cursor === idOrCursor || isFirst(death))
}

/**
 * Deletes a dead letter in `draft`, and returns its job with the attempts reset. If the caller cannot enqueue the job,
 * it must discard the draft, or the job is lost.
 */
export async function takeDeath (draft: QueueDraft, idOrCursor: string): Promise<StoredJob | undefined> {
  const death = await findDeath(draft, idOrCursor)
  if (death === undefined) return undefined
  await (isCursor(idOrCursor) ? deleteDeath(draft, death) : deleteLatest(draft, death))
  const { diedAt, onDeadError, ...job } = publicJob(death.job)
  // A dead letter that is not stored under its bare id shows that the id has died more than once.
  const mayHaveOthers = hasPredecessor(death) || death.key !== draft.storage.deadPrefix + death.id
  return { ...job, attempts: 0, ...mayHaveOthers && { hasDeaths: true } }
}

/** Deletes one dead letter. If its key was the job id without a suffix, moves the id's previous dead letter there. */
async function deleteDeath (draft: QueueDraft, death: DeadLetter): Promise<void> {
  const { storage } = draft
  del(draft, death.key)
  if (death.key !== storage.deadPrefix + death.id) return
  const range = within(storage.earlierPrefix + death.id + DEATH_SEPARATOR)
  const [previous] = await readAll(draft, await lastKeys(draft, range, 1))
  if (previous !== undefined) await move(draft, previous, death.key)
}

/** Deletes an id's latest dead letter. Earlier ones can then be revived only by cursor. */
async function deleteLatest (draft: QueueDraft, latest: DeadLetter): Promise<void> {
  const [, previous] = await readLastTwoDeaths(draft, latest.id)
  del(draft, latest.key)
  // Version 0.7.0 may have left older dead letters in `dead`, too many to move. Hide them from lookups by id.
  if (previous !== undefined) draft.put(draft.storage.revivedKey(latest.id), previous.cursor)
}

/** Deletes the dead letter with this cursor, or all dead letters with this job id. Returns false if there is none. */
export async function deleteDead (draft: QueueDraft, idOrCursor: string): Promise<boolean> {
  const { storage, tx } = draft
  if (isCursor(idOrCursor)) {
    const death = await findDeath(draft, idOrCursor)
    if (death !== undefined) await deleteDeath(draft, death)
    return death !== undefined
  }
  const id = idOrCursor
  const keysIn = (prefix: string): Promise<string[]> => storage.keysIn(tx, within(prefix + id + DEATH_SEPARATOR))
  const [further, earlier] = await Promise.all([
    keysIn(storage.deadPrefix), keysIn(storage.earlierPrefix), draft.load(deathKeysOf(storage, id))
  ])
  const keys = [...further, ...earlier]
  if (draft.loaded(storage.deadPrefix + id) !== undefined) keys.push(storage.deadPrefix + id)
  for (const key of keys) del(draft, key)
  for (const key of [storage.revivedKey(id), storage.outlivedKey(id)]) {
    if (draft.loaded(key) !== undefined) draft.del(key)
  }
  return keys.length > 0
}

/** Reads a page with the latest dead letter of each job id, starting after the id `after`. */
export async function listLatest (draft: QueueDraft, after: string | undefined, limit: number): Promise<DeadLetter[]> {
  const page: DeadLetter[] = []
  const ids = placesById(draft, after)
  try {
    for (let isDone = false; !isDone && page.length < limit;) {
      const candidates: Array<[string, string[]]> = []
      while (!isDone && page.length + candidates.length < limit) {
        const next = await ids.next()
        if (next.done === true) isDone = true
        else candidates.push(next.value)
      }
      page.push(...await latestAmong(draft, candidates))
    }
    return page
  } finally {
    await ids.return()
  }
}

/** Reads a page of dead letters after the cursor `after`, sorted by job id, and oldest first within an id. */
export async function listDeaths (draft: QueueDraft, after: string | undefined, limit: number): Promise<DeadLetter[]> {
  const { storage, tx } = draft
  // Read one extra key: the dead letter under the bare id sorts first, but may be the newest.
  const found = await Promise.all([storage.deadPrefix, storage.earlierPrefix].map(prefix =>
    storage.keysIn(tx, { ...rangeAfter(prefix, after), limit: limit + 1 })))
  const idAt = (key: string): string => idOfDeath(placeOf(storage, key))
  const keys = found.flat().sort((a, b) => compareKeys(idAt(a), idAt(b)) || compareKeys(a, b))
  const lastId = idAt(keys[limit - 1] ?? keys.at(-1) ?? '')
  const wanted = keys.filter((key, i) => i < limit || idAt(key) === lastId)
  if (after !== undefined && suffixOf(after) !== '') wanted.push(storage.deadPrefix + idOfDeath(after))
  // For a dead letter under the bare id, the cursor comes from the value.
  await draft.load(wanted.filter(key => !isCursor(placeOf(storage, key))))
  const cursors = await Promise.all(wanted.map(async key =>
    ({ key, cursor: isCursor(placeOf(storage, key)) ? placeOf(storage, key) : (await read(draft, key))?.cursor })))
  const page = cursors.filter((each): each is { key: string, cursor: string } => each.cursor !== undefined)
    .filter(({ cursor }) => after === undefined || compareCursors(cursor, after) > 0)
    .sort((a, b) => compareCursors(a.cursor, b.cursor))
  return await readAll(draft, page.slice(0, limit).map(({ key }) => key))
}

/** Reads the latest dead letter of each id, given its candidate keys in `dead`. */
export async function latestAmong (
  draft: QueueDraft, ids: Array<[id: string, places: string[]]>
): Promise<DeadLetter[]> {
  const { storage } = draft
  const keysOf = (places: string[]): string[] => places.map(place => storage.deadPrefix + place)
  await draft.load(ids.flatMap(([id, places]) => [storage.revivedKey(id), ...keysOf(places)]))
  const latest: DeadLetter[] = []
  for (const [id, places] of ids) {
    const [last] = latestFirst(await readAll(draft, keysOf(places)))
    if (last !== undefined && last.cursor > (draft.loaded(storage.revivedKey(id)) ?? '')) latest.push(last)
  }
  return latest
}

/**
 * Collects the first and the last of a job id's dead-letter keys, since only these two can hold its latest dead letter.
 * Call it for each key (`place`) in sorted order, passing the previous result as `places`.
 */
export function withPlace (places: string[] | undefined, place: string): string[] {
  return [...places?.slice(0, 1) ?? [], place]
}

/** Yields each dead job's id after `after`, with the keys that may hold its latest dead letter. Reads no values. */
async function * placesById (
  { storage, tx }: QueueDraft, after: string | undefined
): AsyncGenerator<[id: string, places: string[]], void> {
  const { deadPrefix, handle: { db } } = storage
  // The ids for which more keys may follow. There can be several, if one id begins with another id and a NUL.
  const open = new Map<string, string[]>()
  for await (const key of tx.keys<string>({ db, ...rangeAfter(deadPrefix, after), ...TEXT })) {
    const place = key.slice(deadPrefix.length)
    for (const entry of open) {
      if (place.startsWith(`${entry[0]}\0`)) break
      open.delete(entry[0])
      yield entry
    }
    const id = idOfDeath(place)
    if (id === place || after === undefined || compareKeys(id, after) > 0) open.set(id, withPlace(open.get(id), place))
  }
  yield * open
}

/**
 * Reads a job id's two newest dead letters from the sublevel `dead`, and possibly a third, newest first. Only version
 * 0.7.0 stores several dead letters per id in this sublevel.
 */
async function readLastTwoDeaths (draft: QueueDraft, id: string): Promise<DeadLetter[]> {
  const key = draft.storage.deadPrefix + id
  const [further] = await Promise.all([lastKeys(draft, within(key + DEATH_SEPARATOR), 2), draft.load([key])])
  return latestFirst(await readAll(draft, [key, ...further]))
}

async function lastKeys ({ storage, tx }: QueueDraft, range: Range, limit: number): Promise<string[]> {
  // Probe forward first: a reverse scan of an empty range would cross the tombstones of all revived jobs.
  if ((await storage.keysIn(tx, { ...range, limit: 1 })).length === 0) return []
  return await storage.keysIn(tx, { ...range, limit, reverse: true })
}

function latestFirst (deaths: DeadLetter[]): DeadLetter[] {
  return deaths.sort((a, b) => compareCursors(b.cursor, a.cursor))
}

function rangeAfter (prefix: string, after: string | undefined): Range {
  return after === undefined ? within(prefix) : { gt: prefix + after, lt: within(prefix).lt }
}

function compareCursors (a: string, b: string): number {
  return compareKeys(idOfDeath(a), idOfDeath(b)) || compareKeys(a, b)
}

/** Compares by code point, which matches UTF-8 byte order. */
function compareKeys (a: string, b: string): number {
  let i = 0
  while (i < a.length && a[i] === b[i]) i++
  return (a.codePointAt(i) ?? -1) - (b.codePointAt(i) ?? -1)
}

/** Strips the sublevel prefix from a dead letter's key. */
function placeOf ({ deadPrefix, earlierPrefix }: Storage, key: string): string {
  return key.slice((key.startsWith(deadPrefix) ? deadPrefix : earlierPrefix).length)
}

async function readAll (draft: QueueDraft, keys: string[]): Promise<DeadLetter[]> {
  await draft.load(keys)
  return (await Promise.all(keys.map(key => read(draft, key)))).filter(death => death !== undefined)
}

async function read (draft: QueueDraft, key: string): Promise<DeadLetter | undefined> {
  const text = await draft.get(key)
  if (text === undefined) return undefined
  const place = placeOf(draft.storage, key)
  const id = idOfDeath(place)
  const job = parseJob(id, text)
  if (isCursor(place)) return { id, cursor: place, key, text, job }
  const suffix = job.dueKey ?? `${digitsOf(job.diedAt ?? 0)}+${crc32c(toBytes(text)).toString(16)}`
  return { id, cursor: id + DEATH_SEPARATOR + suffix, key, text, job }
}

/** Moves a dead letter, keeping its expiry time. */
async function move (draft: QueueDraft, { key, text }: DeadLetter, to: string): Promise<void> {
  const leftMs = await draft.timeLeft(key)
  del(draft, key)
  put(draft, to, text, Math.max(1, leftMs))
}

function put (draft: QueueDraft, key: string, text: string, ttlMs: number): void {
  const sample = draft.storage.deathSample(key)
  draft.put(key, text, ttlMs)
  if (sample !== undefined) draft.put(sample, '', ttlMs)
}

function del (draft: QueueDraft, key: string): void {
  const sample = draft.storage.deathSample(key)
  draft.del(key)
  if (sample !== undefined) draft.del(sample)
}
