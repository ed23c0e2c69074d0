/** A node refuses half a restore by itself: this file loads nothing of the archive. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { cluster, defer, errorCode } from '../../support/toolkit.ts'

const timeout = 60_000
/** As `spec/archive.md` names it. */
const RESTORING = '!quorum-level-archive!restoring'

function codesOf ({ db, replicator }: { db: any, replicator: any }) {
  return Promise.all([
    db.get('half'), db.keys().all(), db.put('new', '1'), replicator.transaction((tx: any) => tx.get('half'))
  ].map(call => errorCode(call)))
}

const refused = Array(4).fill('LEVEL_INCOMPLETE')

test('a node refuses a store that holds half a restore', { timeout }, async (t) => {
  const db = new MemoryLevel()
  await db.batch([{ type: 'put', key: RESTORING, value: '{}' }, { type: 'put', key: 'half', value: '1' }])
  const replicator = Replicator(db)
  defer(t, () => db.close())
  t.deepEqual(await codesOf({ db, replicator }), refused)
})

test("a member refuses its data from another member's first write of a restore to its last", { timeout }, async (t) => {
  const { a, b } = await cluster(t, { minConsensus: 1 })
  await a.db.batch([{ type: 'put', key: RESTORING, value: '{}' }, { type: 'put', key: 'half', value: '1' }])
  t.deepEqual(await codesOf(b), refused)
  await a.db.del(RESTORING)
  t.deepEqual(await codesOf(b), Array(4).fill('resolved'))
})
