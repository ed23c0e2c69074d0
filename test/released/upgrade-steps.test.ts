/**
 * The steps that UPGRADING.md puts before the upgrade work on 2.0.0, and this version accepts their result.
 * `history/serve-command` has the step for files of secrets.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { z } from 'zod'
import { startCluster } from '../support/mixed-cluster.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { commandPath, site } from '../support/program/machines.ts'
import { releasedSource } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'
import { errorCode, manual } from '../support/toolkit.ts'

const timeout = 180_000
const page = manual('docs/table-changes.md')

test('the loops for old times and missing defaults run on 2.0.0', { timeout }, async t => {
  const released = await releasedPackage('2.0.0')
  const { a, b } = await startCluster(t, [released, currentPackage, released])
  const scope = { db: a, table: released.table, z }

  const oldVisits = released.table(a, 'visits', { key: ['id'], indexes: { byStart: ['start'] } })
  await oldVisits.ready()
  await oldVisits.put({ id: 'v1', start: '2027-04-06T11:00:00+02:00' })
  const visits: any = currentPackage.table(b, 'visits', {
    schema: z.object({ id: z.string(), start: z.iso.datetime({ offset: true }) }),
    key: ['id'],
    indexes: { byStart: ['start'] }
  })
  t.equal(await errorCode(visits.ready()), 'LEVEL_INVALID_ROW', 'without the step')
  await page.run('convert', scope)
  await visits.ready()
  t.equal(await visits.count('byStart', { eq: [new Date('2027-04-06T09:00Z')] }), 1)

  const Ticket = z.object({ tenant: z.string(), id: z.string() })
  await released.table(a, 'tickets', { key: ['tenant', 'id'] }).put({ tenant: 'acme', id: 't1' })
  const options: any = { schema: Ticket.extend({ priority: z.number().default(3) }), key: ['tenant', 'id'] }
  await (released.table(a, 'tickets', options) as any).update(['acme', 't1'], (ticket: object) => ticket)
  const tickets: any = currentPackage.table(b, 'tickets', { ...options, indexes: { byUrgency: ['priority'] } })
  await tickets.ready()
  t.equal(await tickets.count('byUrgency', { eq: [3] }), 1)
})

test('a supervisor of 2.0.0 ignores the new variables, and refuses the new flags', { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed('2.0.0')))
  const { folder, machines: [machine] } = await site(t)
  const archive = join(folder, 'archive')
  const env = { QUORUM_LEVEL_ARCHIVE: archive, PWD: machine.home }
  const program = "await new ClassicLevel('db').put('k', 'v'); console.log('stored')"
  await machine.adopt(undefined, { executable })

  t.match((await machine.once(program, { executable, env })).stdout, /stored/)
  t.notOk(existsSync(archive))
  t.match((await machine.once(program, { env })).stdout, /stored/, 'the upgrade needs no other change')
  t.ok(existsSync(archive))
  t.match((await machine.once(program, { executable, env })).stdout, /stored/, 'nor does the way back')

  for (const flag of ['--health', '--stop-timeout', '--cache-bytes']) {
    const refused = machine.alone({ executable, flags: ['--level', 'db', flag, '1'] })
    t.equal(await refused.exited, 2)
    t.ok((refused.stderr + refused.stdout).includes(flag), flag)
  }
})
