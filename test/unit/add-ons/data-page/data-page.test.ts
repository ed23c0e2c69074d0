/** The parts of the data page that need no browser. */
import test from 'tape'
import type { ListDead } from '../../../../lib/add-ons/data-page/client/latest-dead-letters.ts'
import { latestDeadLetters } from '../../../../lib/add-ons/data-page/client/latest-dead-letters.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { startTableApi } from '../../../support/table-api.ts'
import { eventually } from '../../../support/toolkit.ts'

const timeout = 60_000

test('no other site may frame the page', { timeout }, async (t) => {
  const { node } = await startTableApi(t)
  const response = await fetch(`http://${node}/admin/`, { headers: { accept: 'text/html' } })
  t.match(await response.text(), /^<!doctype html>/)
  t.match(String(response.headers.get('content-security-policy')), /frame-ancestors 'none'/)
})

test("'Retry all' finds the latest death of each id, at any page size", { timeout }, async (t) => {
  const { replicator, call } = await startTableApi(t)
  const jobs = queue(replicator, 'jobs', { attempts: 1 })
  const worker = jobs.work(() => { throw new Error('refused') }, { onError () {} })
  for (const [i, id] of [...'abbbc'].entries()) {
    await jobs.add(null, { id, group: `${id}${i}` })
    await eventually(async () => (await jobs.counts()).dead === i + 1)
  }
  await worker.close()
  for (let limit = 1; limit <= 6; limit++) {
    const list: ListDead = async after => {
      const { jobs: lines, cursor } = await call('jobs', { queue: 'jobs', state: 'dead', after, limit })
      return { lines, end: { cursor } }
    }
    const groups = []
    for await (const deaths of latestDeadLetters(list)) groups.push(...deaths.map(({ group }) => group))
    t.deepEqual(groups, ['a0', 'b3', 'c4'], `pages of ${limit}`)
  }
})
