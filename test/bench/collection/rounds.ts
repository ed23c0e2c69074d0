/** Measures the pages in turn, in one Chromium whose profile is on the disk. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { BrowserContext, Page } from 'playwright-core'
import { launchWithProfile } from '../../browser/engines/chromium.ts'
import { Child } from '../child.ts'
import type { IssuesServerMethods } from '../processes/issues-server.ts'
import { mediansOf } from '../repeat.ts'
import { median } from '../report/statistics.ts'
import type { Bench, Row } from '../scenario.ts'

type Values = Row['values']

const WARM_UP_CHANGES = 2
const CHANGES = 7
const BURST_CHANGES = 20
const BURST_INTERVAL_MS = 50

let titles = 0
const newTitle = (): string => `Title ${++titles}`

export async function measurePages (bench: Bench, project: string, part: string, count: number): Promise<Row[]> {
  const size = `${count.toLocaleString('en-US')} rows`
  const server = await Child.start<IssuesServerMethods>('issues-server', { project, count })
  let browser: BrowserContext | undefined
  try {
    const context = browser = await launchWithProfile(join(bench.folder, part))
    context.setDefaultTimeout(600_000)
    const origin = `http://127.0.0.1:${await server.call('port')}`
    const downloads: Record<string, Values> = {}
    // TanStack DB then finds the copy that the collection has downloaded.
    for (const name of ['Dexie', 'collection']) {
      bench.note(`${size}: ${name}, first download`)
      downloads[name] = await visit(context, `${origin}/${name}/`, async (_, downloadMs) => ({ downloadMs }))
    }
    const names = ['Dexie', 'collection', 'TanStack DB']
    const medians = await mediansOf(bench.settings.repeats, names.map((name) => (repeat) => {
      bench.note(`${size}: ${name}, round ${repeat + 1}`)
      return visit(context, `${origin}/${name}/`, async (page, reloadMs) => ({ reloadMs, ...await measureChanges(page, server) }))
    }))
    const rows: Row[] = names.map((name, i) => ({ name: `${size}: ${name}`, values: { ...medians[i], ...downloads[name] } }))
    const ratios = rows.slice(1).map(({ name, values }) => ({
      name: `${name} / Dexie`,
      values: Object.fromEntries(Object.entries(values).map(([key, value]) => [key, value / rows[0]!.values[key]!]))
    }))
    for (const { values } of rows) values.burstRatio = values.burstMs! / values.remoteMs!
    for (const { values } of rows.slice(1)) values.rowBytes = (values.heapMb! - rows[0]!.values.heapMb!) * 1e6 / count
    return [...rows, ...ratios]
  } finally {
    await browser?.close()
    await server.kill()
  }
}

/** Opens a page, and measures once its list is painted. An uncaught error of the page ends the bench. */
async function visit (context: BrowserContext, url: string, measure: (page: Page, loadMs: number) => Promise<Values>): Promise<Values> {
  const page = await context.newPage()
  const failed = new Promise<never>((_resolve, reject) => { page.on('pageerror', reject) })
  async function run (): Promise<Values> {
    await page.goto(url)
    await page.waitForFunction('globalThis.probe !== undefined', null, { polling: 100 })
    return await measure(page, await page.evaluate<number>('probe.loadMs'))
  }
  const values = await Promise.race([run(), failed])
  await page.close()
  return values
}

async function measureChanges (page: Page, server: Child<IssuesServerMethods>): Promise<Values> {
  async function settle (): Promise<void> {
    // The random part keeps the changes from meeting the same phase of a frame.
    await delay(60 + Math.random() * 17)
    while (!await page.evaluate('probe.isSettled()')) await delay(60)
  }
  /** The time from the last of these remote changes until it is painted. */
  async function lagAfter (changes: number): Promise<number> {
    const title = newTitle()
    await page.evaluate(`probe.expect('${title}')`)
    await settle()
    for (let i = 1; i < changes; i++) await Promise.all([server.call('rename', newTitle()), delay(BURST_INTERVAL_MS)])
    const begun = await server.call('rename', title)
    return await page.evaluate<number>('probe.arrival') - begun
  }

  const [edits, remotes]: [number[], number[]] = [[], []]
  for (let i = 0; i < WARM_UP_CHANGES + CHANGES; i++) {
    await settle()
    edits.push(await page.evaluate<number>(`probe.edit('${newTitle()}')`))
    remotes.push(await lagAfter(1))
  }
  const burstMs = await lagAfter(BURST_CHANGES)
  const session = await page.context().newCDPSession(page)
  await session.send('HeapProfiler.collectGarbage')
  const { usedSize, backingStorageSize } = await session.send('Runtime.getHeapUsage')
  return {
    editMs: median(edits.slice(WARM_UP_CHANGES)),
    remoteMs: median(remotes.slice(WARM_UP_CHANGES)),
    burstMs,
    heapMb: (usedSize + backingStorageSize) / 1e6
  }
}
