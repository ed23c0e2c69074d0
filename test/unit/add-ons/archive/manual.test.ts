/** The steps of the pages on backups, as they stand there. */
import { createReadStream, readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, branches, dump, load, restore, restoreIfEmpty, restoreRange } from '../../../../lib/add-ons/archive/index.ts'

const timeout = 30_000
const manual = ['backup', 'reference/archive'].map(page => readFileSync(`docs/${page}.md`, 'utf8')).join('')
const blocks = new Map([...manual.matchAll(/<!-- runs: (\w+) -->\n *```js\n(.*?)```/gs)].map(([, name, code]) => [name as string, code as string]))

test('a bad day', { timeout }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const opened: Array<{ close (): Promise<void> }> = []
  t.teardown(async () => {
    for (const one of opened.reverse()) await one.close()
    await rm(directory, { recursive: true })
  })
  const scope: Record<string, unknown> = { archive, branches, dump, load, restore, restoreIfEmpty, restoreRange, ClassicLevel, Replicator, writeFile, createReadStream }
  /** Runs a step, and returns what it has declared. The paths of the manual are in the directory. */
  const run = async (step: string, disaster?: Date): Promise<any> => {
    const code = (blocks.get(step) ?? 'throw new Error("no such step")')
      .replaceAll("'/mnt/disk/backup/shop'", `'${directory}/backup'`).replaceAll("'./", `'${directory}/`).replaceAll("'shop.ndjson'", `'${directory}/shop.ndjson'`)
      .replaceAll('2026-12-22T14:29:59Z', `${disaster?.toISOString()}`)
    const declared = [...code.matchAll(/^ *const (\w+|\[.*?\]) =/gm)].map(([, name = '']) => name.replace(/[^\w,]/g, ''))
    const module = `export default async ({ ${Object.keys(scope).filter(name => !declared.includes(name)).join(', ')} }) => {\n${code}\nreturn { ${declared.join(', ')} } }`
    const { default: fn } = await import(`data:text/javascript,${encodeURIComponent(module)}`) as { default: (scope: object) => Promise<object> }
    const result = await fn(scope)
    for (const value of Object.values(result)) if (typeof value.close === 'function') opened.push(value)
    return Object.assign(scope, result)
  }

  const db = new ClassicLevel(`${directory}/first`)
  const replicator = Replicator(db)
  opened.push(db, replicator)
  Object.assign(scope, { replicator })
  const { backup } = await run('archive')
  await db.batch([{ type: 'put', key: 'orders/1', value: 'a' }, { type: 'put', key: 'orders/2', value: 'b' }])
  await backup.flush()
  const { moments: [{ to }] } = await run('look')
  while (Date.now() <= to.getTime()) await new Promise(setImmediate)
  await db.put('orders/3', 'c')
  await db.clear({ lt: 'orders/3' })
  await backup.flush()
  const { old } = await run('restore', to)
  t.deepEqual(await old.keys().all(), ['orders/1', 'orders/2'])
  const { preview } = await run('repair', to)
  t.deepEqual([preview.missing, preview.written], [2, 2])
  t.deepEqual(await db.keys().all(), ['orders/1', 'orders/2', 'orders/3'])
  await backup.flush()
  const { copy } = await run('dump')
  t.deepEqual(await copy.keys().all(), ['orders/1', 'orders/2', 'orders/3'])
  const { first } = await run('anew')
  t.deepEqual(await first.db.iterator().all(), [['orders/1', 'a'], ['orders/2', 'b'], ['orders/3', 'c']])
  await backup.close()
  const container = await run('container')
  t.deepEqual(await container.replicator.db.keys().all(), ['orders/1', 'orders/2', 'orders/3'])
  await container.backup.flush()
  t.deepEqual((await branches(`${directory}/backup`)).map(({ replaced }) => replaced), [true, false])
})
