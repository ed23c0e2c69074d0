/** Sites, live copies, adapters, archives and commands of a release beside those of this version. Needs the git history. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { serve } from '../../support/serve-http.ts'
import type { Package } from '../../support/packages.ts'
import { currentPackage, releasedCommand, releasedPackage } from '../../support/packages.ts'
import {
  conflictsOf, createAdapters, exchangeOf, flushInTurn, startExchanges, startMirror, typesOf
} from '../../support/released-add-ons.ts'
import { archives, userEntries } from '../../support/released-fixtures.ts'
import { countRecords, largeEntries, LimitedLink, PIECES, startSite, whenStored, writeLarge } from '../../support/released-transfers.ts'
import type { Release } from '../../support/releases.ts'
import { mixedReleases } from '../../support/left-out.ts'
import { runCommand } from '../../support/run-command.ts'
import type { Cast, Database, SceneNode } from '../../support/scene.ts'
import { casts, Scene } from '../../support/scene.ts'

const timeout = 120_000

interface Side {
  readonly name: string
  readonly lib: Package
  readonly node: SceneNode
}

/** Starts the nodes of the cast: those in `old` run the release, and the others this version. */
async function start (t: Test, release: Release, cast: Cast, old: string[]): Promise<{ scene: Scene, sides: Side[] }> {
  const released = await releasedPackage(release.name)
  const scene = new Scene(currentPackage.Replicator, cast, mkdtempSync(join(tmpdir(), 'quorum-level-')))
  t.teardown(async () => {
    await scene.closeAll()
    rmSync(scene.directory, { recursive: true })
  })
  const sides = Object.keys(cast).map((name) => {
    const lib = old.includes(name) ? released : currentPackage
    return { name: old.includes(name) ? release.name : 'this version', lib, node: scene.start(name, {}, lib.Replicator) }
  })
  await Promise.all(sides.map(({ node }) => node.ready()))
  return { scene, sides }
}

/** A cluster of three. Gives an old and a new member, in both orders. */
async function startMixed (t: Test, release: Release): Promise<{ scene: Scene, orders: Array<[Side, Side]> }> {
  const { scene, sides } = await start(t, release, casts.expiring, ['a'])
  const [old, current] = sides as [Side, Side]
  return { scene, orders: [[old, current], [current, old]] }
}

for (const release of mixedReleases) {
  for (const old of [['x'], ['a'], ['a', 'b']]) {
    test(`beside ${release.name} on ${old.join(' and ')}: two sites converge through folders`, { timeout }, async (t) => {
      const { scene, sides } = await start(t, release, casts.exchanging, old)
      const [a, b, x] = sides as [Side, Side, Side]
      const open = ({ lib, node }: Side, site: string): ReturnType<typeof startExchanges> => {
        return startExchanges(lib, node, { site, directory: scene.directory, onError: t.error })
      }
      const write = async ({ node }: Side, key: string, value?: string): Promise<void> => {
        const type = value === undefined ? 'del' : 'put'
        await node.db.batch(archives.map(({ name }) => {
          return { type, sublevel: node.db.sublevel(name), key, value: value as string }
        }))
      }
      const assertEqual = async (keys: string[]): Promise<void> => {
        const [first, ...others] = await Promise.all(sides.map(({ node }) => node.db.iterator().all()))
        t.deepEqual(others, [first, first], 'all nodes hold the same')
        for (const { name } of archives) t.deepEqual(await x.node.db.sublevel(name).keys().all(), keys, name)
      }

      const [first, second, oslo] = [open(a, 'lisbon'), open(b, 'lisbon'), open(x, 'oslo')]
      await flushInTurn(first, second, oslo)
      await Promise.all([write(a, 'a', 'a'), write(b, 'b', 'b'), write(x, 'x', 'x')])
      await flushInTurn(first, oslo, second)
      await assertEqual(['a', 'b', 'x'])

      // Each member of the site takes over from the other, with the records that the other has written.
      await Promise.all(first.map((one) => one.close()))
      await Promise.all([write(b, 'x'), write(x, 'c', 'x')])
      await flushInTurn(second, oslo, second)
      await assertEqual(['a', 'b', 'c'])
      await Promise.all(second.map((one) => one.close()))
      await Promise.all([write(a, 'both', 'a'), write(x, 'both', 'x'), write(x, 'a')])
      const again = open(a, 'lisbon')
      await flushInTurn(again, oslo, again)
      await assertEqual(['b', 'both', 'c'])
      t.deepEqual(await Promise.all(again.map(conflictsOf)), await Promise.all(oslo.map(conflictsOf)), 'the conflicts')
    })
  }

  for (const old of ['e', 'f']) {
    test(`beside ${release.name} on ${old}: eventual nodes converge through a stream`, { timeout }, async (t) => {
      const { scene, sides } = await start(t, release, casts.eventual, [old])
      const [e, f] = sides.map(({ node }) => node) as [SceneNode, SceneNode]
      await e.db.put('deleted', 'e')
      await exchangeOf(f).flush()
      scene.wires.hold()
      await e.db.batch([{ type: 'put', key: 'both', value: 'e' }, { type: 'put', key: 'e', value: 'e' }])
      await f.db.batch([{ type: 'put', key: 'both', value: 'f' }, { type: 'del', key: 'deleted' }])
      while (exchangeOf(e).stats().keys < 3 || exchangeOf(f).stats().tombstones < 1) await delay(20)
      scene.wires.release()
      await exchangeOf(f).flush()
      t.deepEqual(await f.db.keys().all(), ['both', 'e'])
      t.deepEqual(await e.db.iterator().all(), await f.db.iterator().all(), 'both hold the same')
      const conflicts = await conflictsOf(exchangeOf(e))
      t.deepEqual(conflicts.map(({ key, versions }) => [key, versions.length]), [['both', 2]])
      t.deepEqual(await conflictsOf(exchangeOf(f)), conflicts, 'and list the same conflict')
    })
  }

  test(`beside ${release.name}: a live copy resumes between versions of server and client`, { timeout }, async (t) => {
    const { orders } = await startMixed(t, release)
    const local = new MemoryLevel() as unknown as Database
    for (const [i, [server, client]] of [...orders, ...orders].entries()) {
      await server.node.db.sublevel('todos').put(`key ${i}`, 'value')
      const { copy, received, close } = await startMirror(server.lib, server.node, client.lib, local)
      await copy.sync()
      t.equal((await copy.db.keys().all()).length, i + 1, `from ${server.name} to ${client.name}`)
      if (i > 0) t.doesNotMatch(received(), /"reset"|"resumed":false/, 'it has resumed')
      await close()
    }
  })

  test(`beside ${release.name}: the adapters share their data`, { timeout }, async (t) => {
    const { orders } = await startMixed(t, release)
    for (const [writer, reader] of orders) {
      const [one, other] = [createAdapters(writer.lib, writer.node), createAdapters(reader.lib, reader.node)]
      const [key, session] = [writer.name, { cookie: { path: '/' }, user: 'ann' }]
      await one.sessions.set(key, session)
      t.deepEqual(await other.sessions.get(key), session, `a session of ${writer.name}`)
      await one.sessions.destroy(key)
      await other.sessions.set(key, session)
      t.equal(await one.sessions.get(key), null, 'a logout holds against the other version')
      await one.hits.increment(key)
      t.equal((await other.hits.increment(key)).totalHits, 2, 'hits count together')
      await one.cache.set(key, { cents: 119 }, timeout)
      t.deepEqual(await other.cache.get(key), { cents: 119 }, 'a cached value')
    }
  })

  test(`beside ${release.name}: the versions write one archive in turn, and both restore it`, { timeout }, async (t) => {
    const { scene, orders } = await startMixed(t, release)
    const folder = join(scene.directory, 'archive')
    for (const [i, [writer, reader]] of [...orders, ...orders].entries()) {
      const backup = writer.lib.archive(writer.node, folder, { onError: t.error })
      await writer.node.db.put(`key ${i}`, writer.name)
      await backup.flush()
      await backup.close()
      const { whole, branches } = await reader.lib.verify(folder)
      t.deepEqual([whole, branches.length], [true, 1], `${reader.name} finds one history without a gap`)
      const into = new MemoryLevel()
      await reader.lib.restore({ folder, into })
      t.deepEqual(await into.iterator().all(), await userEntries(writer.node.db), 'and restores it')
    }
  })

  test(`beside ${release.name}: its writer links the end of the log that a closing node has stored`, { timeout }, async (t) => {
    const { scene, orders } = await startMixed(t, release)
    const [old, current] = orders[0] as [Side, Side]
    const folder = join(scene.directory, 'archive')
    const changeViews = async (): Promise<void> => {
      await scene.close('c')
      await scene.startAll(['c'])
    }
    const backup = old.lib.archive(old.node, folder, { onError: t.error })
    await old.node.db.put('before', 'the view changes')
    await backup.flush()
    await changeViews()
    await current.lib.archive(current.node, folder, { onError: t.error }).close()
    await changeViews()
    await old.node.db.put('after', 'the view changes')
    await backup.close()
    for (const { lib, name } of [old, current]) {
      const { whole, branches } = await lib.verify(folder)
      t.deepEqual([whole, branches.length], [true, 1], `${name} finds one history without a gap`)
      const into = new MemoryLevel()
      await lib.restore({ folder, into })
      t.deepEqual(await into.keys().all(), ['after', 'before'], 'and restores it')
    }
  })

  test(`beside ${release.name}: the admin commands of each version work on the other`, { timeout }, async (t) => {
    const { scene, orders } = await startMixed(t, release)
    const [adminToken, tokenFile] = ['the-admin-token-of-this-test', join(scene.directory, 'token')]
    writeFileSync(tokenFile, adminToken)
    for (const [server, client] of orders) {
      const { url, close } = await serve(server.lib.monitor(server.node, { adminToken }))
      t.teardown(close)
      const command = client.lib === currentPackage ? runCommand : await releasedCommand(release.name)
      const run = async (name: string, ...words: string[]): Promise<string> => {
        const { code, stdout, stderr } = await command([name, url, ...words, '--token-file', tokenFile])
        t.equal(code, 0, `${name} of ${client.name} ${stderr}`)
        return stdout
      }
      const file = join(scene.directory, `${client.name}.ndjson`)
      await run('put', 'key', client.name, '--yes')
      t.equal(await run('get', 'key'), `${client.name}\n`)
      await run('dump', file)
      await run('del', '--all', '--yes')
      t.equal(await server.node.db.get('key'), undefined)
      await run('load', file, '--yes')
      t.match(await run('scan'), new RegExp(`^key\\s+${client.name}\\n$`))
      t.equal((await run('members')).match(/^[abc] +member +live/gm)?.length, 3)
      const lock = await server.lib.acquire(server.node, 'nightly')
      t.match(await run('locks'), /nightly/)
      await lock.release()
    }
  })
}

for (const release of mixedReleases) {
  test(`beside ${release.name}: counters and sets converge`, { timeout }, async (t) => {
    const { sides } = await start(t, release, casts.eventual, ['e'])
    const flush = (): Promise<void> => flushInTurn(...sides.map(({ node }) => [exchangeOf(node)]))
    for (const { name, node } of sides) {
      await typesOf(node).likes.increment('n', 2)
      for (const element of [name, `not ${name}`]) await typesOf(node).tags.add('set', element)
    }
    await flush()
    for (const [i, { node }] of sides.entries()) await typesOf(node).tags.delete('set', `not ${sides[1 - i]?.name}`)
    await flush()
    for (const { name, node } of sides) {
      const { likes, tags } = typesOf(node)
      t.deepEqual([await likes.get('n'), await tags.values('set')], [4, [release.name, 'this version']], name)
    }
  })

  for (const old of ['x', 'y']) {
    test(`beside ${release.name} on ${old}: a large delta continues after both sites have restarted`, { timeout }, async (t) => {
      const { sides } = await start(t, release, { x: casts.downloading.x, y: casts.downloading.y }, [old])
      const [x, y] = sides as [Side, Side]
      await writeLarge(y.node, 'y')
      for (const piecesMax of [2, Infinity]) {
        // The first link fails on purpose.
        const onError = piecesMax === Infinity ? t.error : (): void => {}
        const sender = startSite(y.lib, y.node, { onError: () => {} })
        const link = new LimitedLink(sender, piecesMax)
        const receiver = startSite(x.lib, x.node, { ...link.options, onError })
        await (piecesMax === Infinity ? receiver.flush() : whenStored(x.node, 'p', piecesMax))
        t.equal(link.pieces, Math.min(piecesMax, PIECES - 2), 'each piece is sent once')
        await receiver.close()
        await sender.close()
      }
      t.ok(isDeepStrictEqual(await x.node.db.iterator().all(), largeEntries('y')), 'all has arrived')
      t.equal(await countRecords(x.node, 'p'), 0, 'the inbox is empty')
    })
  }

  for (const old of [['a', 'b'], ['c']]) {
    test(`beside ${release.name} on ${old.join(' and ')}: scrubs and autopilot work across versions`, { timeout }, async (t) => {
      const { a, b, c } = casts.autopilot
      const { scene, sides } = await start(t, release, { a, b, c }, old)
      const [first, , third] = sides as [Side, Side, Side]
      await scene.write('a', first.node, 10)
      for (const { name, node } of [first, third]) {
        const { complete, keys, damagedKeys, disputedKeys } = await node.scrub()
        t.deepEqual([complete, keys, damagedKeys, disputedKeys], [true, 10, 0, 0], `a scrub by ${name}`)
      }

      await scene.close('c')
      writeFileSync(join(scene.directory, 'c/CURRENT'), 'damaged')
      const repaired = scene.start('c', {}, third.lib.Replicator)
      await repaired.ready()
      const { autopilot, members } = repaired.stats()
      t.deepEqual([autopilot?.actions['set-aside'], members.length], [1, 3], `a node of ${third.name} replaces its damaged data`)
      t.equal(await repaired.db.get('a-9'), 'a-9')
    })
  }
}
