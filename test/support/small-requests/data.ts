/** Large values wherever a caller can store them, also where only a table or a queue should write. */
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../../index.ts'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'

/** How many large values a request can name, and how many copies of it are sent concurrently. */
export const COUNT = 36
/** How many large jobs and schedules there are of each kind: a page of the routes. */
const JOBS = 8
const PLACEHOLDER = '(large)'

export const numbers: readonly number[] = [...Array(COUNT).keys()]
export const keyOf = (i: number): string => `value/${100 + i}`
export const tags = numbers.map(i => `tag ${100 + i}`)

/**
 * Yields the entries of a database, whose large values have about `bytes`:
 *
 * - `value/…` are text, and `list` is an array that takes 20 times its size when it is parsed.
 * - The table `notes` has a large row for each of the unique `tags`. In the table `spoiled`, their index entries are large.
 * - The queue `mail` has large waiting jobs, dead jobs and schedules. In the queue `spoiled`, the workers' records are large.
 */
export async function * storedEntries (bytes: number): AsyncGenerator<{ key: string, value: string }> {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  const shape = { key: ['id'], indexes: { byTag: { fields: ['tags'], each: 'tags', unique: true } } }
  const [notes, spoiled] = ['notes', 'spoiled'].map(name => (table as any)(replicator, name, shape))
  await spoiled.put({ id: 0, tags })
  await queue(replicator, 'spoiled').add('small')
  for (const i of numbers) {
    await notes.put({ id: i, tags: [tags[i]], text: PLACEHOLDER })
    for (const key of [keyOf(i), `!spoiled!!control!a${i}`]) await db.put(key, PLACEHOLDER)
  }
  const mail = queue(replicator, 'mail')
  for (const i of numbers.slice(0, JOBS)) {
    await mail.add(PLACEHOLDER, { id: `waiting ${i}` })
    await mail.schedule(`schedule ${i}`, '0 0 1 1 *', PLACEHOLDER)
    await db.put(`!mail!!dead!dead ${i}`, JSON.stringify({ id: `dead ${i}`, attempts: 1, diedAt: 1, error: '', payload: PLACEHOLDER }))
  }
  const entries = await db.iterator().all()
  await db.close()
  const large = 'p'.repeat(bytes)
  for (const [key, value] of entries) {
    yield { key, value: /^!spoiled\.table!\d/.test(key) ? large : value.replace(PLACEHOLDER, large) }
  }
  yield { key: 'list', value: `[${'{},'.repeat(bytes * 0.6)}{}]` }
}
