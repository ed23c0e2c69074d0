/** The status page of real supervisors, while the program becomes unhealthy and the majority is lost. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { HEALTH_FROM_FILE, request, service } from '../support/program/service.ts'
import { statusWhen, untilStandbys } from '../support/program/status.ts'
import { startBrowser } from './playwright.ts'

const { SCREENSHOTS } = process.env

test("the program's section stays through an outage, and so does the keyboard's focus", { timeout: 300_000 }, async t => {
  const hosts = await service(t, ['--health', '/health'])
  for (const host of hosts) host.start('join', { flags: ['--monitors', hosts.map(({ machine }) => machine.monitor).join()] })
  const { program } = await statusWhen(hosts[0].machine, ({ health, program }) => health === 'good' && program?.standbys.length === 2)
  const active = hosts.find(({ name }) => name === program?.machine)!
  const page = await (await startBrowser(t)).newPage()
  page.on('pageerror', error => { t.error(error) })
  async function shows (text: string): Promise<void> {
    await page.locator(`[data-program="${active.name}"]`).getByText(text).waitFor()
    if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, `program-${text}.png`), fullPage: true })
  }
  await page.goto(`http://${active.machine.monitor}/`)
  await shows('running')
  await page.locator(`[data-node="${active.name}"] a`).focus()

  await request(active.port, '/sick')
  await shows('unhealthy')
  await page.getByRole('heading', { name: /The program is unhealthy/ }).waitFor()

  for (const { supervisor } of hosts.filter(host => host !== active)) await supervisor.kill()
  await page.getByText(`The program was ended on ${active.name}`).waitFor()
  await shows('unknown')
  t.equal(await page.evaluate(() => document.activeElement?.textContent), active.name)
})

test("a standby's card says where its reason is, and a dead machine's page links to the others", { timeout: 300_000 }, async t => {
  const hosts = await service(t, ['--health', '/health', '--hang-timeout', '15s'], { code: HEALTH_FROM_FILE })
  const answerWith = (status: number): void => { for (const { current } of hosts) writeFileSync(join(current, 'health'), String(status)) }
  for (const host of hosts) host.start('join', { flags: ['--monitors', hosts.map(({ machine }) => machine.monitor).join()] })
  await untilStandbys(hosts[0].machine, 2)
  const page = await (await startBrowser(t)).newPage()
  page.setDefaultTimeout(120_000)
  page.on('pageerror', error => { t.error(error) })
  async function shows (name: string, selector: string, text: string | RegExp): Promise<void> {
    await page.locator(selector).getByText(text).waitFor()
    if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, `program-${name}.png`) })
  }
  await page.goto(`http://${hosts[0].machine.monitor}/`)
  answerWith(503)
  await shows('successor', 'header', 'callers still reach it')
  answerWith(200)
  await shows('recovered', 'header', 'The program runs on')
  answerWith(429)
  await shows('limited', 'main', 'active, running, health unknown')

  const { program } = await untilStandbys(hosts[0].machine, 2)
  const standby = hosts.findLast(({ name }) => name !== program?.machine)!
  standby.prune()
  await shows('no-standby', `[data-program="${standby.name}"]`, `The log of ${standby.name} has the reason`)
  t.match(standby.supervisor.events('no-standby').at(-1)?.message ?? '', /working directory .* cannot be entered/)

  await page.locator('#lost a').nth(1).waitFor({ state: 'attached' })
  await hosts[0].supervisor.kill()
  await shows('dead', 'body', /This node is not responding/)
  await page.getByRole('alert').getByRole('link').first().click()
  await page.getByText(/Reported by node "db[23]"/).waitFor()
  await shows('other', '[data-program="db1"]', 'Its node is not live')
})
