import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { INSECURE_HOST, startEngine } from './engines.ts'
import type { Tab } from './engines.ts'
import { inPage, openMember, openPage } from './remote.ts'
import { startServers } from './servers.ts'
import { serveSite } from './site.ts'

test('a page that is served by plain HTTP has all features', { timeout: 120_000 }, async (t) => {
  const secret = 'known to the page and to the server'
  const [url, browser, [server]] = await Promise.all([serveSite(t, 'esbuild'), startEngine(t), startServers(t, ['server'], { secret })])
  const page = await openPage(browser, url.replace('127.0.0.1', INSECURE_HOST), (error) => { t.fail(error.stack) })
  const present = await page.evaluate(() => [isSecureContext, 'subtle' in crypto, 'randomUUID' in crypto, 'locks' in navigator])
  t.deepEqual(present, [false, false, false, false], 'it is no secure context')

  await server!.member.put('tour', 'the server')
  await openMember(page, { store: 'indexeddb', location: 'data', options: { role: 'observer', peers: [server!.address], secret }, isOnline: true })
  await inPage(page).ready()
  t.deepEqual(await inPage(page).tour(), {
    changes: [{ type: 'put', key: 'tour', value: 'after the server', ttlMs: 60_000 }],
    expires: true,
    second: null,
    turn: true,
    entries: 1
  })
  t.equal(await server!.member.get('tour'), 'after the server')
})

test('without Web Locks, a second tab is refused until the first has gone', { timeout: 120_000 }, async (t) => {
  const [url, browser, [port]] = await Promise.all([serveSite(t, 'esbuild'), startEngine(t), freePorts(1)])
  const address = `${url.replace('127.0.0.1', INSECURE_HOST)}offline.html?port=${port}&secret=sixteen-or-more-bytes`
  const open = (): Promise<Tab> => openPage(browser, address, (error) => { t.fail(error.stack) })
  const write = async (page: Tab): Promise<string> => {
    await page.waitForFunction("'harness' in globalThis")
    return await page.evaluate("harness.db.open().then(() => harness.db.put('k', 'v')).then(() => 'written', error => error.cause?.code)")
  }

  const first = await open()
  t.deepEqual([await first.evaluate(() => 'locks' in navigator), await write(first)], [false, 'written'])
  await first.reload()
  t.equal(await write(first), 'written', 'a reload keeps it')
  const others = [await open(), await open()]
  t.deepEqual(await Promise.all(others.map(write)), ['LEVEL_ALREADY_WRAPPED', 'LEVEL_ALREADY_WRAPPED'])
  await first.close()
  t.deepEqual((await Promise.all(others.map(write))).sort(), ['LEVEL_ALREADY_WRAPPED', 'written'], 'one takes over')
})
