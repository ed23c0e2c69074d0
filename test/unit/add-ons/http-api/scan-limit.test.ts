import test from 'tape'
import { deskOf, fill, startNode, valuesOf } from '../../../support/admin.ts'

test('a scan stops at its limit, even if its reply has several pieces', { timeout: 30_000 }, async t => {
  const [{ db, node }, { run }] = [await startNode(t), await deskOf(t)]
  await fill(db, 'k', 40, 'v'.repeat(30_000))
  for (const limit of [1, 7, 23, 39]) t.equal(valuesOf(await run(`scan ${node} --limit ${limit} --json`)).length, limit)
})
