/** A failing status or a rate limit on the path of `--health` takes no callers from a real program. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { HEALTH_FROM_FILE, request, service } from '../../support/program/service.ts'
import { statusWhen, textAt } from '../../support/program/status.ts'

const timeout = 300_000
const FLAGS = ['--health', '/health', '--hang-timeout', '12s', '--stop-timeout', '4s']
/** The program does not exit afterwards. */
const STORES_AT_SIGTERM = "process.once('SIGTERM', () => db.put('stopped', ''))"

test('a program with a failing status gets SIGTERM, its successor keeps its callers, and a 429 is no failure', { timeout }, async t => {
  const [host] = await service(t, FLAGS, { code: `${HEALTH_FROM_FILE}\n${STORES_AT_SIGTERM}` })
  const answerWith = (status: number): void => { writeFileSync(join(host.current, 'health'), String(status)) }
  const supervisor = host.start('alone')
  const first = await statusWhen(host.machine, ({ health }) => health === 'good')

  answerWith(503)
  t.match(await supervisor.programEnds(), /health check for 12 s \(status 503\)\. It was asked to stop\. The program was killed.* within 4 s of SIGTERM/)
  const healths = new Set<string>()
  const held = request(host.port, '/keys', timeout)
  const { summary, program } = await statusWhen(host.machine, ({ health, program }) => {
    if (program != null) healths.add(health)
    return program?.state === 'unhealthy'
  })
  t.equal(await held, '["stopped"]', 'the write of the stop has committed, and the held caller is served')
  t.same([[...healths], program?.killedTerm], [['bad'], first.program?.term])
  t.match(summary.text, /^The program is unhealthy on db1\. Its health check fails \(status 503\).*callers still reach it.* 10 min/)
  t.equal(await host.isActive(), true, 'a load balancer sends callers too')
  t.equal(/^quorum_level_program_running (\d)/m.exec(await textAt(host.machine, '/metrics'))?.[1], '0')

  answerWith(200)
  await statusWhen(host.machine, ({ program }) => program?.state === 'running')
  answerWith(429)
  const limited = await statusWhen(host.machine, ({ program }) => program?.isRateLimited)
  t.same([limited.health, await host.isActive(), await request(host.port)], ['fair', true, 'db1 release 1'])
  t.match(limited.summary.text, /^The program runs on db1\. Its health is unknown, because the check gets status 429/)
  t.equal(supervisor.events('program-ended').length, 1)
})
