/** The status page of real supervisors, while the program becomes unhealthy and the majority is lost. */
import { join } from 'node:path'
import test from 'tape'
import { request, service } from '../support/program/service.ts'
import { statusWhen } from '../support/program/status.ts'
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
