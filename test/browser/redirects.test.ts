/** A browser follows a redirect as soon as it has the headers, while express-session is still saving. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import session from 'express-session'
import test from 'tape'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { servedCluster } from '../support/served.ts'
import { defer } from '../support/toolkit.ts'
import { startBrowser } from './playwright.ts'

test('50 redirects lose no change of the session', { timeout: 300_000 }, async (t) => {
  const { client, wires } = await servedCluster(t, { store: 'disk' })
  const store = new SessionStore(client(), { session })
  let fallback: NodeJS.Timeout | undefined
  let overlaps = 0
  const release = (): void => {
    clearTimeout(fallback)
    fallback = undefined
    for (const wire of wires) wire.release('answers')
  }
  const server = express()
    .get('/form', (_request, _response, next) => {
      if (fallback !== undefined) overlaps++
      next()
      release()
    })
    .use(session({ store, secret: 'the secret of the cookies', resave: false, saveUninitialized: false }))
    .get('/next', (request: any, response) => {
      request.session.step++
      // As on a busy machine, the browser is quicker than the cluster.
      for (const wire of wires) wire.hold('answers')
      fallback = setTimeout(release, 1000)
      response.redirect('/form')
    })
    .get('/form', (request: any, response) => {
      request.session.formToken = crypto.randomUUID()
      response.send(`<link rel="icon" href="data:,"><p>${request.session.step ??= 0}</p>`)
    })
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  defer(t, () => { server.close().closeAllConnections() })

  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const page = await (await startBrowser(t)).newPage()
  await page.goto(`${origin}/form`)
  for (let i = 0; i < 50; i++) await page.goto(`${origin}/next`)
  t.equal(await page.textContent('p'), '50')
  t.ok(overlaps > 0, `${overlaps} redirects arrived during the save`)
})
