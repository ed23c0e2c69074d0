/** The two sites of docs/exchange.md, and the tutorial of docs/sync.md, as they are printed. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { Server } from 'node:http'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { Replicator } from '../../../index.ts'
import { exchange } from '../../../lib/add-ons/exchange/index.ts'
import { collection, copyState, mirror } from '../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../lib/add-ons/live/index.ts'
import { defer, eventually, manual, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000

test('docs/exchange.md: a site prints what another has written before', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  const printed: unknown[] = []
  for (const site of ['lisbon', 'oslo']) {
    await manual('docs/exchange.md').run('site.mjs', {
      process: { argv: ['node', 'site.mjs', site] },
      console: { log: (keys: string[]) => printed.push(keys) },
      ClassicLevel: function (path: string) { return new ClassicLevel(join(directory, path)) },
      Replicator,
      exchange: (replicator: any, options: any) => exchange(replicator, { db: replicator.db, ...options, folder: join(directory, options.folder) })
    })
  }
  t.deepEqual(printed, [['hello from lisbon'], ['hello from lisbon', 'hello from oslo']])
})

test('docs/sync.md: two pages share their notes, also one that was added while the server was down', { timeout }, async (t) => {
  const page = manual('docs/sync.md')
  const directory = await tempDirectory(t)
  const [port] = await freePorts(1)
  const mutators = await page.run('mutators.mjs', {}, 'mutators')

  /** Resolves with a function that stops it. */
  async function startServer (): Promise<() => Promise<void>> {
    const { db, server } = await page.run<{ db: ClassicLevel, server: Server }>('server.mjs', {
      readFileSync: (name: string) => `the content of ${name}`,
      createServer: (listener: () => void) => ({ listen: (_: number, host: string) => createServer(listener).listen(port, host) }),
      ClassicLevel: function () { return new ClassicLevel(directory) },
      Replicator,
      live,
      mutators
    }, '{ db, server }')
    if (!server.listening) await once(server, 'listening')
    async function stop (): Promise<void> {
      server.close().closeAllConnections()
      await db.close()
    }
    defer(t, stop)
    return stop
  }

  async function openPage () {
    const elements = { pre: { textContent: '' }, input: { onchange: (_: object) => {} } }
    const local = new MemoryLevel()
    const copy = await page.run<{ close (): Promise<void>, sync (): Promise<void> }>('page.mjs', {
      BrowserLevel: function () { return local },
      mirror: (db: MemoryLevel, path: string, options: any) => mirror(db, `http://127.0.0.1:${port}${path}`, options),
      collection,
      copyState,
      document: { querySelector: (name: 'pre' | 'input') => elements[name] },
      alert: t.error,
      mutators
    }, 'copy')
    defer(t, () => copy.close())
    return {
      sync: () => copy.sync(),
      type: (value: string) => { elements.input.onchange({ target: { value } }) },
      shows: (text: string) => eventually(() => elements.pre.textContent === text)
    }
  }

  const stop = await startServer()
  const [first, second] = [await openPage(), await openPage()]
  await first.shows('live, 0 unsent')
  first.type('milk')
  for (const { shows } of [first, second]) t.ok(await shows('live, 0 unsent\nmilk'))
  const third = await openPage()
  await third.shows('live, 0 unsent\nmilk')
  third.type('spam')
  t.ok(await third.shows('live, 0 unsent\nmilk\nNot saved: spam (No spam)'))

  await stop()
  second.type('bread')
  t.ok(await second.shows('syncing, 1 unsent\nmilk\nbread'))
  await startServer()
  // This ends the pause before the next attempt.
  await Promise.all([first.sync(), second.sync()])
  for (const { shows } of [first, second]) t.ok(await shows('live, 0 unsent\nmilk\nbread'))
})
