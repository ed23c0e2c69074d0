/** Outboxes and device records between the pages and servers of a release and of this version. Needs the git history. */
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { MirrorOptions, Mutators } from '../../../lib/add-ons/live/client/index.ts'
import type { Package } from '../../support/packages.ts'
import { versionPairs } from '../../support/packages.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const [url, user, secret] = ['http://127.0.0.1/live', 'ann', 'a secret for the tests']
const mutators: Mutators = {
  async append (tx, text) { tx.put('text', await tx.get('text') + text) },
  async claim (tx) {
    if (await tx.get('owner') !== undefined) tx.reject('taken')
    tx.put('owner', 'ann')
  }
}

for (const [page, server] of versionPairs()) {
  test(`a page of ${page.name} and a server of ${server.name} count once through lost replies and a forgotten device`, { timeout }, async (t) => {
    const [{ mirror }, { live, Replicator }, db, local] = [await page.load(), await server.load(), new MemoryLevel(), new MemoryLevel()]
    defer(t, () => Promise.all([local.close(), db.close()]))
    const [replicator, notes, devices] = [Replicator(db), db.sublevel('notes'), db.sublevel('devices')]
    const streams = live(replicator, { secret, devices, onError: t.error })
    await notes.put('text', '')
    let losses = 0
    const copy = await mirror(local, url, {
      user,
      mutators,
      async fetch (url, init) {
        const response = await streams.response(new Request(url, init), { user, db: notes, mutators })
        if (!String(init.body).includes('append') || losses-- <= 0) return response
        await response.body?.cancel()
        throw new Error('The reply is lost')
      }
    })
    await copy.sync()
    const shown = new Set<unknown>()
    local.on('write', () => { void copy.db.get('text').then(text => shown.add(text), t.error) })
    const append = async (...texts: string[]): Promise<void> => {
      await Promise.all(texts.map(text => copy.mutate('append', text)))
      await eventually(async () => (await copy.outbox()).pending.length === 0)
    }
    losses = 2
    await append('a', 'b', 'c')
    // A page that watches its device needs no second push. A lost reply to the next one would make 'd' unknown.
    losses = 0
    await devices.clear()
    await append('d')
    t.deepEqual([await notes.get('text'), (await copy.outbox()).rejected], ['abcd', []])
    t.deepEqual([...shown].filter(text => !'abcd'.startsWith(text as string)), [], 'nothing was shown twice')
  })
}

for (const [first, second] of versionPairs()) {
  test(`${second.name} continues with an outbox and a device record of ${first.name}`, { timeout }, async (t) => {
    const [one, other, directory, local] = [await first.load(), await second.load(), await tempDirectory(t), new MemoryLevel()]
    defer(t, () => local.close())
    const startServer = ({ live, Replicator }: Package) => {
      const db = new ClassicLevel(directory)
      defer(t, () => db.close())
      const replicator = Replicator(db)
      const [notes, devices] = [db.sublevel('notes'), db.sublevel('devices')]
      const streams = live(replicator, { secret, devices, onError: t.error })
      const fetch: MirrorOptions['fetch'] = (url, init) => streams.response(new Request(url, init), { user, db: notes, mutators })
      return { db, notes, devices, fetch }
    }
    const open = async ({ mirror }: Package, fetch: MirrorOptions['fetch']) => {
      const copy = await mirror(local, url, { user, mutators, fetch })
      defer(t, () => copy.close())
      return copy
    }
    const offline = (): Promise<never> => Promise.reject(new Error('Offline'))
    const sent = (): Promise<unknown> => eventually(async () => (await copy.outbox()).pending.length === 0)

    let server = startServer(one)
    await server.notes.put('text', 'a')
    let copy = await open(other, server.fetch)
    await copy.sync()
    await copy.mutate('append', 'b')
    await sent()
    t.equal(await server.notes.get('text'), 'ab', `a page of ${second.name} pushes to a server of ${first.name}`)
    await copy.close()

    // The server decides these two, and its answer is lost.
    copy = await open(one, offline)
    await copy.mutate('append', 'c')
    const id = await copy.mutate('claim')
    await copy.close()
    await server.notes.put('owner', 'bob')
    let [isSent, isDecided] = [false, false]
    copy = await open(one, async (url, init) => {
      if (isSent) return await offline()
      isSent = init?.method === 'POST'
      const response = await server.fetch(url, init)
      if (init?.method !== 'POST') return response
      await eventually(async () => String(await server.devices.values().all()).includes('taken'))
      await response.body?.cancel()
      isDecided = true
      return await offline()
    })
    await eventually(() => isDecided)
    await copy.mutate('append', 'd')
    const outbox = await copy.outbox()
    await copy.close()
    t.deepEqual([await server.notes.get('text'), outbox.pending.length], ['abc', 3])
    await server.db.close()

    copy = await open(other, offline)
    t.deepEqual([await copy.outbox(), await copy.db.getMany(['text', 'owner'])], [outbox, ['abcd', 'bob']], 'the outbox opens offline')
    await copy.close()

    server = startServer(other)
    copy = await open(other, server.fetch)
    await sent()
    await copy.sync()
    t.deepEqual([await server.notes.get('text'), await copy.db.getMany(['text', 'owner'])], ['abcd', ['abcd', 'bob']], 'each ran once')
    await copy.close()

    copy = await open(one, server.fetch)
    t.deepEqual((await copy.outbox()).rejected.map(({ id, reason }) => [id, reason]), [[id, 'taken']], 'the rejection is kept')
    await copy.mutate('append', 'e')
    await sent()
    t.deepEqual([await server.notes.get('text'), (await server.devices.keys().all()).length], ['abcde', 1], 'it is still one device')
  })
}
