import test from 'tape'
import { z } from 'zod'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { manual } from '../../../support/toolkit.ts'

const timeout = 60_000
const page = manual('docs/tables.md')

for (const kind of ['node', 'client']) {
  test(`the examples of the manual run on a ${kind}`, { timeout }, async (t) => {
    const cluster = await servedCluster(t)
    const db = kind === 'node' ? cluster.a.replicator : cluster.client()
    const scope = { db, z, table, ...await page.run<any>('declare', { db, z, table }, '{ tickets, Ticket }') }
    const ticket = await page.run<any>('rows', scope, 'ticket')
    t.deepEqual([ticket.agent, ticket.status], ['ann', 'open'])

    const openTicket = await page.run<any>('transaction', scope, 'openTicket')
    const opened = await Promise.all(['a', 'b', 'c'].map(title => openTicket('acme', title)))
    t.deepEqual(opened.map(({ number }) => number).sort(), [2, 3, 4])

    const printed: string[] = []
    const console = { log: (line: string) => printed.push(line) }
    const found = await page.run('queries', { ...scope, console, after: undefined, since: 0 }, '{ rows, cursor, total }')
    t.deepEqual([found, printed], [{ rows: [ticket], cursor: undefined, total: 1 }, ['No sound']])

    const next = await page.run<any>('migrate', scope, 'next')
    t.equal(await next.count('byPriority', { eq: ['acme', 3] }), 4)
    t.deepEqual(await page.run('adopt', scope, 'keys'), ['user:17'])
    t.deepEqual(await next.check(), { rows: 4, missing: 0, stale: 0, duplicates: [], invalid: [] })
  })
}
