/** The recipes of docs/changes.md, as they stand there. */
import { readFileSync } from 'node:fs'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator } from '../../../../index.ts'

const timeout = 30_000
const manual = readFileSync('docs/changes.md', 'utf8')
const blocks = new Map([...manual.matchAll(/<!-- runs: (\w+) -->\n```js\n(.*?)```/gs)].map(([, name, code]) => [name as string, code as string]))

type Texts = MemoryLevel<string, string>

async function run (name: string, scope: Record<string, unknown>): Promise<void> {
  const module = `export default async ({ ${Object.keys(scope).join(', ')} }) => {\n${blocks.get(name) ?? 'throw new Error("no such recipe")'}}`
  const { default: recipe } = await import(`data:text/javascript,${encodeURIComponent(module)}`) as { default: (scope: object) => Promise<void> }
  await recipe(scope)
}

function make (t: Test): { db: Texts, replicator: DatabaseReplicator<Texts> } {
  const db: Texts = new MemoryLevel()
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close(); await db.close() })
  return { db, replicator }
}

/** Resolves when that holds; looks whenever something was written. */
async function until (replicator: DatabaseReplicator<Texts>, isSo: () => Promise<boolean>): Promise<void> {
  while (!await isSo()) await new Promise<void>(resolve => { replicator.once('change', resolve) })
}

test('a copy that follows', { timeout }, async (t) => {
  const { db, replicator } = make(t)
  const copy: Texts = new MemoryLevel()
  await copy.put('old', '1')
  await db.put('a', '1')
  const ended = run('follow', { replicator, copy }).catch((error: unknown) => (error as { code: string }).code)
  await db.batch([{ type: 'put', key: 'b', value: '2' }, { type: 'del', key: 'a' }])
  while ((await copy.keys().all()).join() !== 'b') await db.put('b', '2')
  await replicator.close()
  t.equal(await ended, 'LEVEL_REPLICATOR_CLOSED')
  await copy.close()
})

test('a table that is never off by one', { timeout }, async (t) => {
  const { db, replicator } = make(t)
  const texts = db.sublevel('texts')
  const words = db.sublevel<string, number>('words', { valueEncoding: 'json' })
  await texts.batch([{ type: 'put', key: 'a', value: 'one two' }, { type: 'put', key: 'b', value: 'one' }])
  const ended = run('count', { db, replicator }).catch((error: unknown) => (error as { code: string }).code)
  await until(replicator, async () => (await words.iterator().all()).join(' ') === 'a,2 b,1')
  await texts.batch([{ type: 'put', key: 'c', value: 'one two three' }, { type: 'del', key: 'a' }])
  await until(replicator, async () => (await words.iterator().all()).join(' ') === 'b,1 c,3')
  await replicator.close()
  t.equal(await ended, 'LEVEL_REPLICATOR_CLOSED')
})
