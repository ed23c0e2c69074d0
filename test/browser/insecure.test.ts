import test from 'tape'
import { INSECURE_HOST, openMember, openPage, startBrowser } from './chromium.ts'
import { inPage } from './remote.ts'
import { startServers } from './servers.ts'
import { serveSite } from './site.ts'

test('a page that is served by plain HTTP has all features', { timeout: 120_000 }, async (t) => {
  const secret = 'known to the page and to the server'
  const [url, browser, [server]] = await Promise.all([serveSite(t, 'esbuild'), startBrowser(t), startServers(t, ['server'], { secret })])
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
