/** The site of `page/suspension.js`, and a browser for it. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import { counting, json } from '../unit/add-ons/live/shop.ts'
import type { Tab } from './engines.ts'
import { startEngine } from './engines.ts'
import { bundledSite } from './site.ts'

/** Each path but those under `/live` and `site.routes` has the page, which decides by its path what it runs. */
export async function serveSuspensionSite (t: Test) {
  const db = new MemoryLevel()
  const streams = live(Replicator(db), { secret: 'made up for the positions', devices: db.sublevel('devices') })
  const rows = { ann: db.sublevel<string, number>('ann', json), bob: db.sublevel<string, number>('bob', json) }
  const site = { refusesPushes: false, rows, routes: {} as Record<string, RequestListener> }
  const script = await readFile(join(await bundledSite('esbuild'), 'suspension.js'))
  const server = createServer((request, response) => {
    const [, first, user] = request.url!.split('/') as [string, string, 'ann' | 'bob']
    if (first in site.routes) site.routes[first]!(request, response)
    else if (first === 'page.js') response.setHeader('content-type', 'text/javascript').end(script)
    else if (first !== 'live') response.setHeader('content-type', 'text/html').end('<script type="module" src="/page.js"></script>')
    else if (request.method === 'POST' && site.refusesPushes) response.writeHead(503).end()
    else void streams.serve(request, response, { user, db: rows[user], mutators: counting })
  })
  t.teardown(async () => {
    server.close().closeAllConnections()
    await db.close()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { site, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

export async function startSite (t: Test) {
  // In turn: a server that starts after the test has failed would never be closed.
  const { site, url } = await serveSuspensionSite(t)
  const browser = await startEngine(t)
  return { site, url, open: (path: string) => browser.open(url + path, error => { t.fail(error.stack) }) }
}

/** Resolves when the page has had further writes of these kinds acknowledged. */
export async function goesOn (tab: Tab, ...kinds: string[]): Promise<void> {
  await tab.waitForFunction("'harness' in globalThis")
  for (const kind of kinds) await tab.waitForFunction(`harness.${kind} > ${await tab.evaluate(`harness.${kind}`)}`)
}
