import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import { z } from 'zod'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { deskOf, serve, startNode, valuesOf } from '../../../support/admin.ts'
import { runCommand } from '../../../support/run-command.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 30_000

test('tables tells a failed build from an unfinished one', { timeout }, async (t) => {
  const { replicator, db, node } = await startNode(t)
  const { run } = await deskOf(t)
  const old = table(replicator, 'users', { key: ['id'] })
  const next = table(replicator, 'users', { key: ['id'], indexes: { byMail: { fields: ['mail'], unique: true } } })
  await old.putMany(Array.from({ length: 60 }, (_, id) => ({ id, mail: `mail${id}` })))
  const state = async () => /^users +byMail +mail +unique +(.*)$/m.exec((await run(`tables ${node}`)).stdout)![1]!
  const failure = async () => valuesOf(await run(`tables ${node} --json`))[0].indexes[0].failure
  async function oneStep (): Promise<void> {
    const stop = new AbortController()
    t.equal(await errorCode(next.ready({ signal: stop.signal, onProgress: () => { stop.abort() } })), 'LEVEL_ABORTED')
  }

  await old.put({ id: 3, mail: 'mail2' })
  await old.put({ id: 50, mail: 'x'.repeat(20_000) })
  t.equal(await errorCode(next.ready()), 'LEVEL_CONDITION_FAILED')
  t.equal(await state(), 'failed: the rows 2 and 3 have duplicate values', 'in the first step')
  t.deepEqual(await failure(), { cause: 'duplicates', keys: [[2], [3]], message: 'the rows 2 and 3 have duplicate values' })
  const { code, stderr } = await run(`tables ${node}`)
  t.ok(code === 0 && /byMail of users has stopped.*call ready\(\) again/.test(stderr), stderr)
  t.doesNotMatch(String(await db.get('!users.table!build/1')), /mail/, 'the record has no value of a row')

  await old.put({ id: 3, mail: 'mail3' })
  await oneStep()
  t.match(await state(), /^not built: \d+ rows so far, last step at 2\d{3}-.*Z$/)
  t.equal(await failure(), undefined)

  t.equal(await errorCode(next.ready()), 'LEVEL_TOO_LARGE')
  t.equal(await state(), 'failed: the entries of the row 50 are too large')
  await old.del(50)
  await next.ready()
  t.equal(await state(), 'ready')
  t.deepEqual(await next.check({ repair: false }), { rows: 59, missing: 0, stale: 0, duplicates: [], invalid: [] })
})

test('tables shows a build that has failed for a default, and the option missing', { timeout }, async (t) => {
  const { replicator, node } = await startNode(t)
  const { run } = await deskOf(t)
  const schema = z.object({ id: z.int(), rank: z.number().default(3) })
  await table(replicator, 'users', { key: ['id'] }).putMany([{ id: 1, rank: 1 }, { id: 2 }])
  const indexes = { covered: { fields: ['rank'], missing: { rank: 3 } }, plain: ['rank'] } as const
  const next = table(replicator, 'users', { schema, key: ['id'], indexes })
  t.equal(await errorCode(next.ready()), 'LEVEL_INVALID_ROW')
  const { stdout } = await run(`tables ${node}`)
  t.match(stdout, /covered +rank +missing \{"rank":3\} +ready/)
  t.match(stdout, /plain +rank +failed: the row 2 is stored without a default/)
  await next.updateMany('primary', {}, row => row)
  await next.ready()
  t.match((await run(`tables ${node}`)).stdout, /plain +rank +ready/)
})

test('put is refused, and other raw writes warn, with a token whose own sublevel is the table', { timeout }, async (t) => {
  const { replicator } = await startNode(t)
  const { folder } = await deskOf(t)
  await table(replicator, 'users', { indexes: { byMail: ['mail'] } }).ready()
  await table(replicator, 'plain').ready()
  const sublevels = ['users', 'users.table', 'plain', 'other']
  const dataTokens = sublevels.map(sublevel => ({ token: `the-data-token-of-the-sublevel-${sublevel}`, sublevel }))
  const node = await serve(t, monitor(replicator, { dataTokens }))
  for (const { token, sublevel } of dataTokens) {
    const file = join(folder, sublevel)
    await writeFile(file, token)
    for (const line of ['put NODE a {}', 'del NODE a', 'load NODE -', 'del NODE --prefix b']) {
      const words = [...line.replace('NODE', node).split(' '), '-y', '--token-file', file]
      const { code, stderr } = await runCommand(words, false, '{"key":"b","value":"{}"}\n')
      if (sublevel === 'users' && line.startsWith('put')) {
        t.deepEqual([code, /bypass the indexes/.test(stderr), await replicator.db.get('!users!a')], [2, true, undefined])
        await replicator.db.put('!users!a', '{}')
        continue
      }
      t.deepEqual([code, stderr.match(/indexes were not updated.*--repair/g)?.length], [0, sublevel.startsWith('users') ? 1 : undefined], `${sublevel}: ${line}`)
    }
  }
})
