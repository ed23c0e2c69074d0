/** Stores schedules, and turns their ticks into jobs. */
import { Cron } from 'croner'
import { quoted } from '../../base/quoted.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Operation, Storage } from './storage.ts'
import { BATCH_CHARS, charsOf, within } from './storage.ts'
import type { Schedule } from './types.ts'

/** `last`: the latest tick that has added a job. */
type StoredSchedule = Omit<Schedule, 'name'> & { readonly last?: number }

export type Definition = Omit<Schedule, 'name' | 'next'>

const TICKS_MAX = 100

export const scheduleKey = (storage: Storage, name: string): string => `${storage.control}schedule/${name}`

/** Returns a function that gives the first tick after a time, or null. Throws a TypeError that names the mistake. */
export function ticksOf ({ cron, timeZone }: Pick<Definition, 'cron' | 'timeZone'>): (after: number) => number | null {
  // Croner would read a text with a colon as a single date.
  if (typeof cron !== 'string' || cron.includes(':')) throw new TypeError("A cron expression looks like '0 3 * * *'")
  try {
    // By default, Croner would skip or repeat '30 2,14 * * *' when daylight saving time changes.
    const parsed = new Cron(cron, { timezone: timeZone, fixedTimeRule: 'no-wildcard' })
    // Only this checks the time zone.
    parsed.nextRun(new Date(0))
    return after => parsed.nextRun(new Date(after))?.getTime() ?? null
  } catch (cause) {
    const message = `The schedule ${quoted(cron)} in ${quoted(timeZone)} is invalid: ${(cause as Error).message}`
    throw new TypeError(message, { cause })
  }
}

/** Writes nothing if the schedule is stored like this, so each process may call it at its start. */
export async function putSchedule (
  storage: Storage, tx: Transaction, name: string, definition: Definition
): Promise<void> {
  const [key, now, tickAfter] = [scheduleKey(storage, name), storage.env.wall(), ticksOf(definition)]
  const [text] = await storage.get(tx, [key])
  const old = text === undefined ? undefined : JSON.parse(text) as StoredSchedule
  const isSameTime = old?.cron === definition.cron && old.timeZone === definition.timeZone
  // A tick that is due keeps its job, and a clock that is behind repeats none.
  const keepsNext = old !== undefined && (isSameTime || (old.next ?? Infinity) <= now)
  const next = keepsNext ? old.next : tickAfter(Math.max(now, old?.last ?? 0))
  if (next === null && !keepsNext) throw new TypeError(`The schedule ${quoted(definition.cron)} has no future tick`)
  const value = JSON.stringify({ ...definition, next, last: old?.last })
  if (value === text) return
  const operations: Operation[] = [{ type: 'put', key, value }]
  storage.register(operations)
  await storage.write(tx, operations)
}

export async function listSchedules (storage: Storage): Promise<Schedule[]> {
  const prefix = scheduleKey(storage, '')
  return (await storage.read(tx => storage.entries(tx, within(prefix)))).map(([key, text]) => {
    const { last, ...schedule } = JSON.parse(text) as StoredSchedule
    return { name: key.slice(prefix.length), ...schedule }
  })
}

/** Adds the jobs of some ticks up to `until`, and advances the schedule with them. Resolves with its new value. */
export async function addTicks (storage: Storage, name: string, until: number): Promise<string | undefined> {
  const key = scheduleKey(storage, name)
  return await storage.batch(TICKS_MAX, async (tx, limit) => {
    const [text] = await storage.get(tx, [key])
    if (text === undefined) return undefined
    const stored = JSON.parse(text) as StoredSchedule
    let { next, last } = stored
    if (next === null || next > until) return text
    const [tickAfter, operations] = [ticksOf(stored), [] as Operation[]]
    for (let i = 0; i < limit && next !== null && next <= until && charsOf(operations) < BATCH_CHARS; i++) {
      const id = storage.newKey(next)
      const job = { id, payload: stored.payload, attempts: 0, schedule: name, tick: next }
      storage.putWaiting(operations, id, id, JSON.stringify(job))
      last = stored.coalesce ? until : next
      next = tickAfter(last)
    }
    const value = JSON.stringify({ ...stored, next, last })
    await storage.write(tx, [...operations, { type: 'put', key, value }])
    return value
  })
}
