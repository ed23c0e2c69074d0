/** The status page, in a browser, while a node of three is frozen, killed, or catching up. Time is that of the simulator. */
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { createServer } from 'node:http'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { mock } from 'node:test'
import test from 'tape'
import type { Test } from 'tape'
import type { Page } from 'playwright-core'
import type { ArchiveStats } from '../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { startBrowser } from './playwright.ts'

const timeout = 180_000
/** Where to put pictures of the page, as `docs/` has them. */
const { SCREENSHOTS } = process.env

/** A cluster whose nodes have monitors, which know each other. */
class Watched {
  readonly cluster = new SimCluster({
    seed: 2,
    names: ['berlin', 'lisbon', 'oslo'],
    replicator: { minConsensus: 0, consistency: 'strong', coordinator: 'fixed', demotion: 'off' },
    network: { delayMinMs: 0.5, delayMaxMs: 4, bandwidth: 1000 }
  })

  readonly #servers = new Map<string, Server>()
  /** One that cannot be reached, as each node tells it. */
  readonly #archive: ArchiveStats = { folder: 's3://backup/orders', position: 1500, behindMs: 1_500_000, behindEntries: 9000, running: true, error: 'connect ETIMEDOUT' }
  #round = 0

  async start (t: Test): Promise<void> {
    const { cluster } = this
    // The clock of the simulator, for what is not simulated.
    mock.timers.enable({ apis: ['setInterval', 'Date'], now: Date.UTC(2026, 0, 1) })
    t.teardown(() => { mock.timers.reset() })
    for (const { name } of cluster.machines) {
      const server = createServer().listen(0, '127.0.0.1')
      this.#servers.set(name, server)
      t.teardown(() => { server.close().closeAllConnections() })
      await once(server, 'listening')
    }
    cluster.start()
    await cluster.run(() => cluster.ready, 60_000)
    for (const name of cluster.names) this.serve(name)
  }

  url (name: string): string {
    return `http://127.0.0.1:${(this.#servers.get(name)?.address() as AddressInfo).port}/`
  }

  /** What runs on this machine now gets a monitor. */
  serve (name: string): void {
    const others = this.cluster.names.map((name) => this.url(name))
    const archive = { stats: () => this.#archive }
    this.#servers.get(name)?.removeAllListeners('request').on('request', monitor(this.cluster.machine(name).replicator, { others, archive }))
  }

  /** The process is killed, and its monitor with it. */
  kill (name: string): void {
    this.cluster.machine(name).kill()
    this.#servers.get(name)?.removeAllListeners('request').on('request', (request) => { request.socket.destroy() })
  }

  /** Its monitor takes requests, and answers none. */
  hang (name: string): void {
    this.#servers.get(name)?.removeAllListeners('request')
  }

  /** So many times five seconds pass, with writes of so many bytes each. */
  async pass (rounds: number, bytes = 10): Promise<void> {
    const { cluster } = this
    for (let i = 0; i < rounds; i++) {
      const round = this.#round++
      const { now } = cluster.world
      const writes = Math.round(50 + 30 * Math.sin(round / 9) + 15 * Math.sin(round / 2.3))
      const { db } = cluster.machine('berlin')
      await cluster.until(Promise.all(Array.from({ length: writes }, (_, j) => db.put(`key ${j}`, `${round}`.padEnd(bytes)))))
      await cluster.run(() => false, now + 5000 - cluster.world.now)
      mock.timers.tick(5000)
    }
  }
}

async function shows (page: Page, node: string, text: string): Promise<void> {
  await page.locator(`[data-node="${node}"]`).getByText(text).waitFor()
}

test('the status page', { timeout }, async (t) => {
  const browser = await startBrowser(t)
  const watched = new Watched()
  const { cluster } = watched
  await watched.start(t)
  await watched.pass(90)

  const page = await browser.newPage()
  const problems: string[] = []
  page.on('pageerror', (error) => { problems.push(error.message) })
  page.on('console', (message) => { if (message.type() === 'error') problems.push(message.text()) })
  await page.goto(watched.url('berlin'))
  await page.getByRole('heading', { name: 'All 3 members are live' }).waitFor()
  for (const name of cluster.names) await shows(page, name, 'live')

  cluster.machine('oslo').pause()
  watched.hang('oslo')
  await cluster.run(() => false, 3000)
  await page.getByRole('heading', { name: 'Writes on berlin are paused: no answer from oslo' }).waitFor()
  await shows(page, 'oslo', 'live, but silent for')
  if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, 'monitor-frozen.png'), fullPage: true })
  cluster.machine('oslo').resume()
  watched.serve('oslo')
  await cluster.run(() => false, 2000)
  await page.getByRole('heading', { name: 'All 3 members are live' }).waitFor()

  watched.kill('lisbon')
  await watched.pass(25, 25_000)
  await page.getByRole('heading', { name: '2 of 3 members are live; accepting writes' }).waitFor()
  await shows(page, 'lisbon', 'not connected')

  // What it lacks takes longer than a failover.
  cluster.machine('lisbon').start()
  watched.serve('lisbon')
  await cluster.run(() => cluster.machine('lisbon').replicator.stats().sync !== null, 60_000)
  watched.kill('oslo')
  const berlin = cluster.machine('berlin')
  await cluster.until(berlin.db.put('after', 'the failover'))
  await cluster.run(() => berlin.replicator.stats().pause === null)
  mock.timers.tick(Date.UTC(2026, 0, 1) + Math.ceil(cluster.world.now) - Date.now())
  await page.getByRole('heading', { name: '1 of 3 members is live; accepting writes' }).waitFor()
  await shows(page, 'lisbon', 'catching up')
  await shows(page, 'oslo', 'not connected')
  await shows(page, 'oslo', 'missing since')

  if (SCREENSHOTS !== undefined) mkdirSync(SCREENSHOTS, { recursive: true })
  for (const [name, colorScheme, width] of [['light', 'light', 1100], ['dark', 'dark', 1100], ['narrow', 'light', 390]] as const) {
    await page.emulateMedia({ colorScheme })
    await page.setViewportSize({ width, height: 800 })
    t.equal(await page.evaluate(() => document.documentElement.scrollWidth - innerWidth), 0, `${name}: nothing is cut off`)
    if (SCREENSHOTS !== undefined) await page.screenshot({ path: join(SCREENSHOTS, `monitor-${name}.png`), fullPage: true })
  }
  t.deepEqual(problems, [], 'no errors')

  await page.evaluate(() => { scrollTo(0, document.body.scrollHeight) })
  watched.kill('berlin')
  await page.getByRole('alert').waitFor()
  const { y = -1 } = await page.getByRole('alert').boundingBox() ?? {}
  t.ok(y >= 0 && await page.evaluate(() => scrollY) > 200, "a dead node's banner is in sight")
  t.equal(await page.locator('main').evaluate(main => getComputedStyle(main).filter), 'grayscale(1)', 'and nothing is green')
})
