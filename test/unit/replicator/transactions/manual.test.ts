/** The recipes of docs/transactions.md, as they stand there. */
import { readFileSync } from 'node:fs'
import test from 'tape'
import type { Test } from 'tape'
import type { Client } from '../../../../lib/add-ons/client/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 30_000
const manual = readFileSync('docs/transactions.md', 'utf8')
const blocks = new Map([...manual.matchAll(/<!-- runs: (\w+) -->\n```js\n(.*?)```/gs)].map(([, name, code]) => [name as string, code as string]))

type Json = Client<string, any>

/** Runs a recipe on an empty database; returns the variable or function of this name. */
async function run (t: Test, name: string, result: string, before: Record<string, unknown> = {}): Promise<{ db: Json, value: any, log: string[], again: () => Promise<unknown> }> {
  const db = (await servedCluster(t)).client<any>({ valueEncoding: 'json' })
  for (const [key, value] of Object.entries(before)) await db.put(key, value)
  const log: string[] = []
  const code = blocks.get(name)
  if (code === undefined) throw new RangeError(`The manual has no recipe for ${name}`)
  blocks.delete(name)
  const module = `export default async ({ db, console }) => {\n${code}\nreturn ${result}}`
  const { default: recipe } = await import(`data:text/javascript,${encodeURIComponent(module)}`) as { default: (scope: object) => Promise<unknown> }
  const again = (): Promise<unknown> => recipe({ db, console: { log: (line: string) => { log.push(line) } } })
  return { db, value: await again(), log, again }
}

test('a counter', { timeout }, async (t) => {
  const { db, value, again } = await run(t, 'counter', 'visits')
  t.equal(value, 1)
  await Promise.all([again(), again()])
  t.equal(await db.get('visits'), 3)
})

test('a unique name', { timeout }, async (t) => {
  const { log, again } = await run(t, 'name', 'null')
  t.deepEqual(log, [])
  await again()
  t.deepEqual(log, ['names/ann is taken'])
})

test('a transfer', { timeout }, async (t) => {
  const { db, value: transfer } = await run(t, 'transfer', 'transfer', { a: 100, b: 100 })
  const results = await Promise.allSettled(Array.from({ length: 20 }, (_, i) => transfer(i % 3 === 0 ? 'b' : 'a', i % 3 === 0 ? 'a' : 'b', 30)))
  const [a, b] = await db.getMany(['a', 'b']) as [number, number]
  t.ok(a >= 0 && b >= 0 && a + b === 200, `${a} + ${b}`)
  t.ok(results.some(({ status }) => status === 'rejected'), 'not more than there is')
})

test('compare and set', { timeout }, async (t) => {
  const { db } = await run(t, 'compare', 'null', { settings: { size: 3 } })
  t.deepEqual(await db.get('settings'), { size: 3, dark: true })
})

test('a rate limit', { timeout }, async (t) => {
  const { db, value: isAllowed } = await run(t, 'limit', 'isAllowed')
  await db.put('hits/ann', 98, { ttlMs: 3_600_000 })
  t.deepEqual([await isAllowed('ann'), await isAllowed('ann'), await isAllowed('ann'), await isAllowed('bob')], [true, true, false, true])
})

test('all recipes were run', { timeout }, async (t) => {
  t.deepEqual([...blocks.keys()], [])
  t.equal([...manual.matchAll(/```js\n/g)].length, 7, 'the five, and the first examples of transactions and of TTLs')
})

test('the line with keepTtl keeps a deadline, and revives no session', { timeout }, async (t) => {
  const db = (await servedCluster(t)).client<any>({ valueEncoding: 'json' })
  const [line] = /^await db\.put\(.*keepTtl.*/m.exec(manual) ?? []
  const module = `export default async (db, id, session, changed) => {\n${line}\n}`
  const { default: change } = await import(`data:text/javascript,${encodeURIComponent(module)}`)
  const [session, changed] = [{ user: 'ann' }, { user: 'ann', cart: 1 }]
  await db.put('sessions/1', session, { ttlMs: 3_600_000 })
  await change(db, 1, session, changed)
  t.deepEqual([await db.get('sessions/1'), await db.timeLeft('sessions/1') !== null], [changed, true])
  await db.del('sessions/1')
  t.equal(await errorCode(change(db, 1, changed, session)), 'LEVEL_CONDITION_FAILED')
  t.notOk(await db.has('sessions/1'))
})
