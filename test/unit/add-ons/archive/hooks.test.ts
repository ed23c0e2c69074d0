/** Each way to write stored bytes, into a database with each kind of prewrite hook. */
import { join } from 'node:path'
import test from 'tape'
import { MemoryLevel } from 'memory-level'
import { archive, load, restore, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { asRestore } from '../../../../lib/add-ons/archive/restore-turn.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import type { Ended } from '../../../support/run-command.ts'

const timeout = 60_000
const VALUE = '{"cents":119}'
const LINE = JSON.stringify({ key: 'order', value: VALUE })

const stamp = (op: any): void => { if (op.type === 'put') op.value = { ...op.value, changedAt: 1 } }
const harmful: Record<string, (op: any) => void> = {
  stamp,
  envelope: op => { op.value = { data: op.value } },
  list: op => { op.value = [op.value, { changedAt: 1 }] }
}
const harmless: Record<string, (op: any) => void> = {
  'only looks': () => {},
  'skips bytes': op => { if (!(op.value instanceof Uint8Array)) stamp(op) },
  decodes: op => {
    if (!(op.value instanceof Uint8Array)) return
    Object.assign(op, { value: JSON.parse(Buffer.from(op.value).toString()), valueEncoding: 'json' })
  }
}

function assertSuccess ({ code, stderr }: Ended): void {
  if (code !== 0) throw new Error(stderr)
}

test('a hook that makes an object of bytes is refused, and any other runs', { timeout }, async (t) => {
  const [desk, source] = await Promise.all([deskOf(t), startNode(t)])
  const folder = join(desk.folder, 'backup')
  const backup = archive(source.replicator, folder)
  await backup.flush()
  await source.db.put('order', VALUE, { idempotencyKey: 'order' })
  await backup.close()
  const ways: Record<string, (target: typeof source) => Promise<unknown>> = {
    'plain restore': ({ db }) => restore({ folder, into: db }),
    'plain restore into a sublevel': ({ db }) => restore({ folder, into: db.sublevel('part') }),
    'plain load into a sublevel': ({ db }) => load(db.sublevel('part'), LINE),
    restore: ({ replicator }) => restore({ folder, into: replicator }),
    load: ({ db }) => load(db, LINE),
    restoreRange: ({ replicator }) => restoreRange({ folder, into: replicator }),
    overwrite: ({ replicator }) => restoreRange({ folder, into: replicator, overwrite: true }),
    'the command load': ({ node }) => desk.pipe(LINE, `load ${node} - -y`).then(assertSuccess),
    'restore-range': ({ node }) => desk.run(`restore-range ${folder} ${node} --prefix order -y`).then(assertSuccess)
  }
  for (const [way, write] of Object.entries(ways)) {
    for (const [name, hook] of Object.entries({ ...harmful, ...harmless })) {
      const target = way.startsWith('plain') ? { ...source, db: new MemoryLevel() } : await startNode(t)
      const { prewrite } = target.db.hooks
      prewrite.add(hook)
      const outcome = await write(target).then(() => 'written', error => `${error.message} ${error.code}`)
      prewrite.delete(hook)
      t.match(outcome, name in harmful ? /made an object.*LEVEL_HOOK_ERROR/s : /^written$/, `${way}, ${name}`)
      const read = (): Promise<string[]> => target.db.values().all()
      t.doesNotMatch(String(await asRestore(target.db, read)), /object/)
      t.ok((prewrite as any).noop, 'no guard is left')
      if (name in harmful) await write(target)
      t.deepEqual(await target.db.values().all(), [VALUE])
    }
  }
})

test('a hook on every sublevel spoils no restored row', { timeout }, async (t) => {
  const [desk, { db, replicator, node }] = await Promise.all([deskOf(t), startNode(t)])
  const folder = join(desk.folder, 'backup')
  const orders = table(replicator, 'orders', { key: ['id'] })
  await orders.ready()
  await orders.insert({ id: 1 })
  await archive(replicator, folder).close()
  await orders.del(1)
  db.hooks.newsub.add(sublevel => { sublevel.hooks.prewrite.add(stamp) })
  t.match((await desk.run(`restore-range ${folder} ${node} --table orders -y`)).stderr, /made an object/)
  t.deepEqual(await orders.rows.keys().all(), [])
})
