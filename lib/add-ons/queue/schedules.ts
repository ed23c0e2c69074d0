/** Stores schedules, and turns their ticks into jobs. */
import { Cron } from 'croner'
import { quoted } from '../../base/quoted.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { SKEW_MS_MAX } from './clock.ts'
import { QueueDraft } from './draft.ts'
import { addJob } from './moves.ts'
import type { Operation, Storage } from './storage.ts'
import { parseObject, STOPWATCH_MS, within } from './storage.ts'
import type { Schedule } from './types.ts'

/** `last` is the time up to which ticks have been turned into jobs. It keeps a slow clock from repeating them. */
type StoredSchedule = Omit<Schedule, 'name'> & { readonly last?: number | undefined }

export type Definition = Omit<Schedule, 'name' | 'next'>

const TICKS_MAX = 100

/**
 * Encodes a schedule. Version 0.6.0 lacks `replace` and `catchUpMs`, so a schedule with either option stores `next` as
 * `nextTick`, which old workers ignore. A space is also appended to `cron`, so that an old `schedule()` call sees a
 * change and recomputes `next`.
 */
function encodeSchedule (schedule: StoredSchedule): string {
  const { cron, next, replace, catchUpMs } = schedule
  const isPlain = (replace ?? catchUpMs) === undefined
  return JSON.stringify(isPlain ? schedule : { ...schedule, cron: `${cron} `, next: null, nextTick: next })
}

export function parseSchedule (text: string): StoredSchedule {
  const { nextTick, ...stored } = parseObject(text) ?? {}
  if (nextTick === undefined) return stored as StoredSchedule
  return { ...stored as StoredSchedule, cron: String(stored.cron).slice(0, -1), next: nextTick }
}

/** Whether `next` skips a tick later than both `last` and `now + SKEW_MS_MAX`, as when a fast clock computed it. */
export function skipsTicks (schedule: Omit<StoredSchedule, 'payload'>, now: number): boolean {
  const { next, last = 0 } = schedule
  const after = Math.max(now + SKEW_MS_MAX, last)
  return next !== null && next > after && (ticksOf(schedule)(after) ?? next) < next
}

/** `skipsTicks()` for a schedule's JSON. False if this version cannot read its cron expression. */
export function startsLate (text: string, now: number): boolean {
  try {
    return skipsTicks(parseSchedule(text), now)
  } catch {
    return false
  }
}

/**
 * Returns a function that gives the first tick after a time, or null. The function retains about 80 KB, so callers
 * should drop it before an `await`. Throws a TypeError for an invalid cron expression or time zone.
 */
export function ticksOf ({ cron, timeZone }: Pick<Definition, 'cron' | 'timeZone'>): (after: number) => number | null {
  // Croner would read a text with a colon as a single date.
  if (typeof cron !== 'string' || cron.includes(':')) throw new TypeError("A cron expression looks like '0 3 * * *'")
  try {
    // By default, Croner would skip or repeat '30 2,14 * * *' when daylight saving time changes.
    const parsed = new Cron(cron, { timezone: timeZone, fixedTimeRule: 'no-wildcard' })
    // Croner validates the time zone only on use.
    parsed.nextRun(new Date(0))
    return after => parsed.nextRun(new Date(after))?.getTime() ?? null
  } catch (cause) {
    const message = `The schedule ${quoted(cron)} in ${quoted(timeZone)} is invalid: ${(cause as Error).message}`
    throw new TypeError(message, { cause })
  }
}

/** Stores a schedule. Writes nothing if it is unchanged, so every process may call this at startup. */
export async function putSchedule (
  storage: Storage, tx: Transaction, name: string, definition: Definition
): Promise<void> {
  const key = storage.scheduleKey(name)
  const now = storage.env.wall()
  const [text] = await storage.get(tx, [key])
  const old = text === undefined ? undefined : parseSchedule(text)
  const isSameTime = old?.cron === definition.cron && old.timeZone === definition.timeZone
  // Keep a tick that is already due, and never repeat one because of a slow clock.
  const keepsNext = old !== undefined && (isSameTime || (old.next ?? Infinity) <= now)
  const next = keepsNext ? old.next : ticksOf(definition)(Math.max(now, old?.last ?? 0))
  if (next === null && !keepsNext) throw new TypeError(`The schedule ${quoted(definition.cron)} has no future tick`)
  const value = encodeSchedule({ ...definition, next, last: old?.last })
  if (value === text) return
  const operations: Operation[] = [{ type: 'put', key, value }]
  // This process's clock may be wrong. The stopwatch's TTL lets a worker date this write, and so check `next`.
  if (!keepsNext) operations.push({ type: 'put', key: storage.stopwatchKey(name), value: '', ttlMs: STOPWATCH_MS })
  storage.register(operations)
  await storage.write(tx, operations)
}

/** Reads a page of schedules in name order, starting after the name `after`. */
export async function listSchedules (storage: Storage, after = '', limit = Infinity): Promise<Schedule[]> {
  const prefix = storage.scheduleKey('')
  const range = { gt: prefix + after, lt: within(prefix).lt, limit }
  return (await storage.read(tx => storage.entries(tx, range))).map(([key, text]) => {
    const { last, ...schedule } = parseSchedule(text)
    return { name: key.slice(prefix.length), ...schedule }
  })
}

/**
 * Returns the schedule's `next`. If the stopwatch shows that `next` predates the schedule by over `SKEW_MS_MAX`, as a
 * slow clock can cause, returns the first tick after the schedule was stored.
 */
async function checkedNext (
  draft: QueueDraft, name: string, schedule: StoredSchedule, now: number
): Promise<number | null> {
  const { next } = schedule
  if (next === null || next >= now - SKEW_MS_MAX) return next
  const leftMs = await draft.timeLeft(draft.storage.stopwatchKey(name))
  const storedAt = now - (STOPWATCH_MS - leftMs)
  return leftMs !== Infinity && next < storedAt - SKEW_MS_MAX ? ticksOf(schedule)(storedAt) : next
}

/**
 * Corrects a new schedule whose first tick predates the schedule itself, as a slow clock can cause. Then deletes the
 * stopwatch key, which measures the schedule's age for this check.
 */
export async function checkStart (storage: Storage, name: string, now: () => number): Promise<void> {
  const key = storage.scheduleKey(name)
  await storage.transaction(tx => QueueDraft.apply(storage, tx, async draft => {
    await draft.load([key, storage.stopwatchKey(name)])
    if (draft.loaded(storage.stopwatchKey(name)) === undefined) return
    const stored = parseSchedule(draft.loaded(key) ?? '')
    const next = typeof stored.next === 'number' ? await checkedNext(draft, name, stored, now()) : stored.next
    if (next !== stored.next) draft.put(key, encodeSchedule({ ...stored, next }))
    draft.del(storage.stopwatchKey(name))
  }))
}

/**
 * Adds jobs for as many ticks up to `until` as fit into one transaction, which also advances the schedule. Resolves
 * with the schedule's JSON.
 */
export async function addTicks (
  storage: Storage, name: string, until: number, now: () => number
): Promise<string | undefined> {
  const key = storage.scheduleKey(name)
  return await storage.batch(TICKS_MAX, (tx, limit) => QueueDraft.apply(storage, tx, async draft => {
    const text = await draft.get(key)
    if (text === undefined) return undefined
    const stored = parseSchedule(text)
    const { payload, coalesce, replace, catchUpMs = Infinity } = stored
    let { next, last } = stored
    if (next === null || next > until) return text
    const tickAfter = ticksOf(stored)
    next = await checkedNext(draft, name, stored, now())
    if (next !== null && next < until - catchUpMs) next = tickAfter(until - catchUpMs)
    for (let i = 0; i < limit && next !== null && next <= until && draft.hasRoom(); i++) {
      const id = replace === true ? `schedule/${name}` : storage.newKey(next)
      const job = { id, payload, attempts: 0, schedule: name, tick: next }
      if (replace === true) await addJob(draft, { ...job, replace })
      else storage.putWaiting(draft, id, JSON.stringify(job))
      last = coalesce || replace === true ? until : next
      next = tickAfter(last)
    }
    draft.put(key, encodeSchedule({ ...stored, next, last }))
    return draft.loaded(key)
  }))
}

/**
 * Corrects a schedule whose `next` is too late according to `skipsTicks()`, as a fast clock can cause. The new `next`
 * is the first tick after both `logTime` and `last`. Resolves with the schedule's JSON.
 */
export async function rewind (storage: Storage, key: string, logTime: number): Promise<string | undefined> {
  return await storage.transaction(tx => QueueDraft.apply(storage, tx, async draft => {
    const text = await draft.get(key)
    const stored = text === undefined ? undefined : parseSchedule(text)
    if (stored !== undefined && skipsTicks(stored, logTime)) {
      draft.put(key, encodeSchedule({ ...stored, next: ticksOf(stored)(Math.max(logTime, stored.last ?? 0)) }))
    }
    return draft.loaded(key)
  }))
}
