/** The tabs of `engines.ts` do what the other tests rely on, in each engine. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'tape'
import { errorCode, eventually } from '../support/toolkit.ts'
import { canFreeze, INSECURE_HOST, startEngine } from './engines.ts'

test('tabs run scripts, use the back/forward cache, and report uncaught errors', { timeout: 120_000 }, async (t) => {
  const server = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<!doctype html><title>A page</title>'))
  t.teardown(() => { server.close().closeAllConnections() })
  const [browser] = await Promise.all([startEngine(t), once(server.listen(0, '127.0.0.1'), 'listening')])
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const errors: string[] = []
  const tab = await browser.open(url, ({ message }) => errors.push(message))

  t.deepEqual(await tab.evaluate(async text => [text, undefined, null, navigator.onLine], 'é'), ['é', undefined, null, true])
  t.equal(await errorCode(tab.evaluate("Promise.reject(Object.assign(new Error(), { code: 'MINE' }))")), 'MINE')

  await tab.evaluate("void addEventListener('pageshow', event => { globalThis.persisted = event.persisted })")
  for (let round = 0; round < 5; round++) {
    await tab.follow('/other')
    t.equal(await tab.evaluate('location.pathname'), '/other')
    t.deepEqual([await tab.back(), await tab.evaluate('globalThis.persisted')], ['restored', true], 'Back uses the cache')
  }

  await tab.evaluate(`void document.head.append(Object.assign(document.createElement('script'), {
    text: "Promise.reject(new Error('rejected')); throw new Error('thrown')"
  }))`)
  await eventually(async () => await tab.evaluate('true') && errors.length >= 2)
  t.deepEqual(errors.map(message => /rejected|thrown/.exec(message)?.[0]).sort(), ['rejected', 'thrown'])

  await tab.reload()
  t.equal(await tab.evaluate('globalThis.persisted'), undefined, 'a reload gives a new page')

  const other = await browser.open(url, error => { t.fail(error.stack) })
  await other.evaluate("new Promise(held => navigator.locks.request('lock', () => new Promise(() => held())))")
  const granted = tab.evaluate("navigator.locks.request('lock', () => 'granted')")
  await other.waitForFunction('navigator.locks.query().then(({ pending }) => pending.length)')
  await other.close()
  t.equal(await granted, 'granted', 'tabs share their locks, and one that waits holds up no other')

  if (canFreeze) {
    await tab.evaluate("void document.addEventListener('resume', () => { globalThis.hasResumed = true })")
    await tab.freeze()
    await tab.resume()
    await tab.waitForFunction('globalThis.hasResumed')
  }

  await tab.goto(url.replace('127.0.0.1', INSECURE_HOST))
  t.deepEqual(await tab.evaluate('[document.title, isSecureContext]'), ['A page', false])
})
