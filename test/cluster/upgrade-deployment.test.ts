/**
 * A cluster of a release with clients, a page, an exchange and an archive is upgraded node by node under writes, and its
 * first node goes back. All run in this process, on disk and over TCP. Needs the git history.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { version as thisVersion } from '../../lib/base/version.ts'
import { NEWEST_LEVEL } from '../../lib/core/model/level.ts'
import { freeAddresses } from '../support/cluster/in-process.ts'
import { mixedReleases } from '../support/left-out.ts'
import type { Package } from '../support/packages.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { secrets } from '../support/served.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'
import { counting, hurry, json, settled } from '../unit/add-ons/live/shop.ts'

const timeout = 600_000
const patience = { writeTimeoutMs: 60_000, readTimeoutMs: 60_000 }
const secret = 'the secret of the sites and the pages'

/** The processes of the application: three members, each with all its add-ons, and another site. */
async function deploy (t: Test, old: Package) {
  const root = await tempDirectory(t)
  const [addresses, folder] = [await freeAddresses(6), join(root, 'archive')]
  const [peers, web] = [addresses.slice(0, 3), addresses.slice(3)]

  const siteDb = new ClassicLevel(join(root, 'site'))
  defer(t, () => siteDb.close())
  const siteShared = siteDb.sublevel('shared')
  const onError = (error: Error & { code?: string }): void => {
    // Connections and locks are lost with each restart.
    if (/UPGRADE|PROTOCOL|MISMATCH|DAMAGED|CORRUPT|UNAUTHORIZED/.test(String(error.code))) t.error(error)
  }
  const site = old.exchange(old.Replicator(siteDb, patience), { name: 'shared', site: 'branch', db: siteShared, secret, onError })
  const { address: siteAddress } = await site.listen({ host: '127.0.0.1', port: 0 })

  async function start (i: number, lib: Package, level?: number) {
    const db = new ClassicLevel(join(root, String(i)))
    const options = { ...peers[i], peers, secret: secrets.members, minConsensus: 1, ...patience, ...level && { level } }
    const node = lib.Replicator(db, options).on('error', onError)
    await node.listen(peers[i]!.port, peers[i]!.host)
    return { db, node, lib }
  }

  async function startWithAddOns (i: number, lib: Package) {
    const { db, node } = await start(i, lib)
    lib.serve(node, { clients: [{ secret: secrets.all }] })
    const shared = db.sublevel('shared')
    const sync = lib.exchange(node, { name: 'shared', site: 'main', db: shared, secret, peers: [siteAddress], onError })
    const backup = lib.archive(node, folder, { delayMs: 50, onError })
    const streams = lib.live(node, { secret, devices: db.sublevel('devices'), onError })
    const scope = { user: 'ann', db: db.sublevel('page', json), mutators: counting }
    const server = createServer((request, response) => { streams.serve(request, response, scope) }).listen(web[i])
    await Promise.all([once(server, 'listening'), node.ready()])
    const stop = async (): Promise<void> => {
      streams.close()
      server.close().closeAllConnections()
      await node.close()
      await db.close()
    }
    return { db, node, sync, backup, stop }
  }
  return { peers, web, folder, site, siteShared, start, startWithAddOns }
}

/** Calls each writer in a loop. A write that rejects fails the test. */
function startLoad<Name extends string> (writers: Record<Name, (n: number) => Promise<unknown>>) {
  const names = Object.keys(writers) as Name[]
  const counts = Object.fromEntries(names.map(name => [name, 0])) as Record<Name, number>
  const stopped = new AbortController()
  const ended = Promise.all(names.map(async name => {
    for (; !stopped.signal.aborted; await delay(10)) {
      await writers[name](counts[name])
      counts[name]++
    }
  }))
  ended.catch(() => { stopped.abort() })
  return {
    counts,
    async progress (): Promise<void> {
      const before = { ...counts }
      await Promise.race([ended, eventually(() => stopped.signal.aborted || names.every(name => counts[name] >= before[name] + 3))])
    },
    async stop (): Promise<void> {
      stopped.abort()
      await ended
    }
  }
}

for (const release of mixedReleases) {
  for (const level of [undefined, 2]) {
    test(`upgrade of a deployment of ${release.name}, founded at ${level === undefined ? 'the default level' : `level ${level}`}`, { timeout }, async t => {
      const old = await releasedPackage(release.name)
      const { peers, web, folder, site, siteShared, start, startWithAddOns } = await deploy(t, old)
      const founders = await Promise.all(peers.map((_, i) => start(i, old, level)))
      await founders[0]!.db.put('founded', 'yes')
      for (const { db } of founders) await db.close()
      const members = await Promise.all(peers.map((_, i) => startWithAddOns(i, old)))
      defer(t, () => Promise.all(members.map(member => member.stop())))

      const [oldClient, newClient] = [old, currentPackage].map(lib => {
        const client = lib.connect({ peers, secret: secrets.all, timeoutMs: 60_000 })
        defer(t, () => client.close())
        return client
      }) as [ReturnType<Package['connect']>, ReturnType<Package['connect']>]
      let requests = 0
      const balance: typeof fetch = (url, init) => fetch(String(url).replace('balancer', `127.0.0.1:${web[requests++ % 3]!.port}`), init)
      const [oldPage, newPage] = await Promise.all([old, currentPackage].map(async lib => {
        const page = await lib.mirror(new MemoryLevel<string, any>(json), 'http://balancer/live', { user: 'ann', mutators: counting, fetch: balance })
        defer(t, () => page.close())
        hurry(page)
        await page.sync()
        return page
      }))
      const pages = [oldPage!, newPage!]
      const load = startLoad({
        puts: n => oldClient.sublevel('shared').put(`main ${n}`, 'value'),
        oldIncrements: () => oldClient.increment('count'),
        newIncrements: () => newClient.increment('count'),
        atSite: n => siteShared.put(`branch ${n}`, 'value'),
        mutations: n => pages[n % 2]!.mutate('add').then(() => settled(pages[n % 2]!))
      })
      defer(t, () => load.stop())
      await load.progress()
      t.equal(members[1]!.node.stats().level, release.level, 'without the option, the release has risen to its own level')

      const restart = async (i: number, lib: Package): Promise<void> => {
        await members[i]!.stop()
        await load.progress()
        members[i] = await startWithAddOns(i, lib)
        await eventually(() => members.every(({ node }) => node.stats().live.length === 3))
        await load.progress()
        t.equal(members[i].node.stats().version, lib === old ? release.version : thisVersion, `member ${i} has restarted`)
      }
      await restart(0, currentPackage)
      await eventually(() => members.every(({ node }) => node.stats().level === NEWEST_LEVEL))
      await restart(0, old)
      for (const i of [0, 1, 2]) await restart(i, currentPackage)
      await restart(0, old)
      await load.stop()

      const { puts, oldIncrements, newIncrements, atSite, mutations } = load.counts
      const keysOf = (name: string, length: number): string[] => Array.from({ length }, (_, n) => `${name} ${n}`)
      const shared = [...keysOf('branch', atSite), ...keysOf('main', puts)].sort()
      const expected = { founded: 'yes', count: String(oldIncrements + newIncrements), mutations, shared }
      const contentsOf = async (db: any): Promise<object> => ({
        founded: await db.get('founded'),
        count: await db.get('count'),
        mutations: await db.sublevel('page', json).get('count'),
        shared: await db.sublevel('shared').keys().all()
      })
      for (const page of pages) t.deepEqual(await settled(page), [], 'no mutation is rejected')
      await site.flush()
      await members[1]!.sync.flush()
      for (const { db } of members) t.deepEqual(await contentsOf(db), expected, 'a member has each write once')
      t.deepEqual(await siteShared.keys().all(), shared, 'the other site')
      for (const page of pages) t.ok(await eventually(async () => isDeepStrictEqual(await page.db.values().all(), [mutations])), 'a page')

      await members[1]!.backup.flush()
      const { whole, branches } = await currentPackage.verify(folder)
      t.deepEqual([whole, branches.length], [true, 1], 'the archive has one history, without a gap')
      for (const lib of [currentPackage, old]) {
        const into = lib.Replicator(new MemoryLevel())
        defer(t, () => into.db.close())
        await lib.restore({ folder, into })
        t.deepEqual(await contentsOf(into.db), expected, 'a restore')
      }
    })
  }
}
