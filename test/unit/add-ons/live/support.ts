import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import type { AnyLevel, ReplicatorOptions } from '../../../../index.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import type { Copy, MirrorOptions } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import type { LiveEvent } from '../../../../lib/add-ons/live/format.ts'
import type { LiveOptions, LiveStreams, StreamOptions } from '../../../../lib/add-ons/live/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { DatabaseReplicator } from '../../../../lib/replicator/replicator.ts'

export const secret = 'a secret for the tests'
/** Never dialled: these tests give the client a `fetch` of their own. */
export const url = 'http://127.0.0.1/live'

export type Fetch = NonNullable<MirrorOptions['fetch']>

export interface Site {
  readonly db: MemoryLevel<string, string>
  readonly replicator: DatabaseReplicator<MemoryLevel<string, string>>
  readonly streams: LiveStreams
}

/** One node, whose feeds give the state in pieces of a few keys. */
export function createSite (t: Test, options: Partial<LiveOptions> = {}, node: ReplicatorOptions = {}): Site {
  const db = new MemoryLevel<string, string>()
  const replicator = new DatabaseReplicator<typeof db>(db, node, { ...realInternals, feedBytes: 100 })
  t.teardown(async () => { await db.close() })
  return { db, replicator, streams: live(replicator, { secret, onError: error => { t.error(error) }, ...options }) }
}

export function fetchOf (streams: LiveStreams, options: StreamOptions): Fetch {
  return (url, init) => streams.response(new Request(url, init), options)
}

export async function open (t: Test, db: AnyLevel, user: string, fetch: Fetch, options: Partial<MirrorOptions> = {}): Promise<Copy> {
  const copy = await mirror(db, url, { user, fetch, ...options })
  t.teardown(async () => { await copy.close() })
  return copy
}

/** Resolves when that holds; looks at each `change`. */
export async function until (copy: Copy<any, any>, isSo: () => unknown): Promise<void> {
  for (;;) {
    const changed = new Promise(resolve => { copy.addEventListener('change', resolve, { once: true }) })
    if (await isSo() === true) return
    await changed
  }
}

export async function poll (isSo: () => boolean): Promise<void> {
  while (!isSo()) await new Promise(resolve => setTimeout(resolve, 2))
}

/** All entries, in hex digits. */
export async function bytesOf (db: AnyLevel, range: object = {}): Promise<string[]> {
  const entries = await db.iterator({ ...range, keyEncoding: 'hex', valueEncoding: 'hex' }).all()
  return entries.map(entry => entry.join('='))
}

/** The events of one request, up to `ready`. */
export async function eventsOf (fetch: Fetch, position?: string): Promise<LiveEvent[]> {
  const response = await fetch(url, { headers: position === undefined ? {} : { 'last-event-id': position } })
  let text = ''
  for await (const chunk of response.body as unknown as AsyncIterable<Uint8Array>) {
    text += Buffer.from(chunk).toString()
    if (text.includes('data: {"type":"ready"}\n\n')) break
  }
  return text.split('\n').filter(line => line.startsWith('data: ')).map(line => JSON.parse(line.slice(6)))
}

export function keysIn (events: readonly LiveEvent[]): unknown[] {
  return events.flatMap(event => event.type === 'changes' ? event.changes.map(([key]) => key) : [])
}

export function positionsIn (events: readonly LiveEvent[]): string[] {
  return events.flatMap(event => event.type === 'changes' ? [event.position] : [])
}

export async function fill (db: AnyLevel, prefix: string, count: number, value = 'v'): Promise<void> {
  await db.batch(Array.from({ length: count }, (_, i) => ({ type: 'put', key: prefix + String(i).padStart(3, '0'), value })))
}
