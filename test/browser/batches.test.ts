/** A batch that is sent in pieces stays whole, and ends as browser-level's own does. See `spec/pages.md`. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { build } from 'esbuild'
import test from 'tape'
import type { Test } from 'tape'
import { canFreeze, engine, startEngine } from './engines.ts'

const timeout = 300_000
const paths = ['pipelined', 'serial']

/** Two tabs of a new origin, with a quota of 20 MiB. */
async function site (t: Test) {
  const { outputFiles: [script] } = await build({ entryPoints: ['test/browser/page/batches.js'], bundle: true, write: false })
  const server = createServer(({ url }, response) => {
    if (url === '/page.js') response.setHeader('content-type', 'text/javascript').end(script!.text)
    else response.setHeader('content-type', 'text/html').end('<!doctype html><script src="/page.js"></script>')
  })
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const browser = await startEngine(t, engine, { origin, bytes: 20 * 2 ** 20 })
  const open = () => browser.open(origin, error => { t.fail(error.stack) })
  const [other, tab] = [await open(), await open()]

  let databases = 0
  let name = ''
  const begin = async (path: string, variant: string): Promise<void> => {
    name = `${path} ${++databases}`
    await tab.evaluate(`harness.begin('${name}', '${variant}')`)
    if (variant === 'endless') await tab.waitForFunction('harness.puts > 500')
  }
  const outcome = () => tab.evaluate('harness.outcome')
  const stored = (reader = other) => reader.evaluate(`harness.stored('${name}')`)
  const ends = async (expected: string[], what: string): Promise<void> => {
    t.deepEqual([await outcome(), await stored()], expected, `${name}: ${what}`)
  }
  return { other, tab, name: () => name, begin, outcome, stored, ends }
}

test('a large batch is stored whole or not at all', { timeout }, async (t) => {
  const { other, tab, name, begin, outcome, stored, ends } = await site(t)
  const lost = ['LEVEL_STORE_FAILED', 'nothing']

  for (const path of paths) {
    await begin(path, 'plain')
    await ends(['written', 'all'], 'undisturbed')
    t.equal(await tab.evaluate('harness.overlaps'), path === 'pipelined', `${name()}: only pipelined requests overlap`)

    await begin(path, 'badKey')
    await ends(['DataError', 'nothing'], 'a bad key in the last piece')
    await begin(path, 'badValue')
    await ends(['DataCloneError', 'nothing'], 'a bad value in the last piece')

    await begin(path, 'stale')
    await ends(lost, 'a takeover before the batch')
    await begin(path, 'endless')
    await other.evaluate(`navigator.locks.request('${name()}', { steal: true }, () => {})`)
    t.deepEqual([await stored(), await outcome()], ['all', 'written'], `${name()}: a takeover waits for the batch`)

    for (const variant of ['endless', 'atPageHide']) {
      await begin(path, variant)
      await tab.follow('/next')
      t.equal(await stored(tab), 'nothing', `${name()}: the next page finds nothing (${variant})`)
      const arrival = await tab.back()
      // Other engines need not cache a page that has a lock or a transaction.
      if (engine === 'webkit') t.equal(arrival, 'restored', `${name()}: the page comes from the cache`)
      if (arrival === 'restored') await ends(lost, 'Back restores the page')
      else t.equal(await stored(), 'nothing', `${name()}: Back loads the page again`)
    }

    await begin(path, 'endless')
    await tab.reload()
    t.equal(await stored(), 'nothing', `${name()}: a reload`)

    if (canFreeze) {
      await begin(path, 'endless')
      await tab.freeze()
      t.equal(await stored(), 'nothing', `${name()}: another tab reads during a freeze`)
      await tab.resume()
      await ends(lost, 'a freeze')
    }
  }
})

// Chromium can count an aborted batch against its origin's quota for a minute, so each case has its own origin.
for (const path of paths) {
  test(`a ${path} batch over the quota stores nothing`, { timeout }, async (t) => {
    const { tab, begin, ends } = await site(t)
    await begin(path, engine === 'webkit' ? 'charged' : 'large')
    await ends(['QuotaExceededError', 'nothing'], 'over the quota')
    // Firefox has one quota for all origins.
    await tab.evaluate('harness.destroy()')
  })
}
