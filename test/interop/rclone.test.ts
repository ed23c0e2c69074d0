/** Sites with a directory each, which `rclone bisync` keeps equal through a WebDAV server on the loopback. */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import type { Direction, Exchange } from '../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { defer, tempDirectory } from '../support/toolkit.ts'

const [KEYS, VALUE_BYTES, ROUNDS] = [12, 100_000, 8]

interface Site {
  readonly db: MemoryLevel<string, string>
  readonly sync: Exchange
  /** One run of the synchroniser for this site's directory. */
  copy (): Promise<void>
}

test('sites converge, compact, heal and go quiet through rclone', { timeout: 900_000 }, async t => {
  const rclone = execFileSync(process.execPath, ['scripts/programs/install-rclone.js'], { encoding: 'utf8' }).trim()
  if (rclone === '') throw new Error('rclone could not be installed: set RCLONE to its path')
  const directory = await tempDirectory(t)
  // No configuration, proxy or credentials of the user.
  const env = { HOME: directory, RCLONE_CONFIG: join(directory, 'rclone.conf') }
  const hub = join(directory, 'hub')
  await mkdir(hub)
  // bisync refuses an empty directory.
  await writeFile(join(hub, 'README.txt'), 'Not a file of the exchange')
  const server = spawn(rclone, ['serve', 'webdav', hub, '--addr', '127.0.0.1:0', '--dir-cache-time', '0s'], { env })
  const exited = once(server, 'exit')
  defer(t, async () => {
    server.kill('SIGKILL')
    await exited
  })
  let url: string | undefined
  for await (const line of createInterface(server.stderr)) {
    url = /http:\/\/127\.0\.0\.1:\d+/.exec(line)?.[0]
    if (url !== undefined) break
  }
  server.stderr.resume()

  const start = async (site: string, direction: Direction): Promise<Site> => {
    const folder = join(directory, site)
    await mkdir(folder)
    const bisync = async (...flags: string[]): Promise<void> => {
      const common = ['--webdav-url', String(url), '--compare', 'size', '--inplace', '--force', '--exclude', '.*']
      await promisify(execFile)(rclone, ['bisync', folder, ':webdav:', ...common, ...flags], { env })
    }
    await bisync('--resync')
    const db = new MemoryLevel<string, string>()
    const replicator = Replicator(db)
    defer(t, () => replicator.close())
    // Only flush() starts rounds, because bisync gives up if a file is deleted while it runs.
    const sync = exchange(replicator, { db: replicator.db, site, folder, direction, intervalMs: 3_600_000, onError: () => {} })
    await sync.flush()
    return { db, sync, copy: () => bisync() }
  }
  const sites = [await start('lisbon', 'both'), await start('oslo', 'both'), await start('shop', 'pull')]
  const [lisbon, oslo] = sites as [Site, Site]

  /** The sizes of all files that have reached the server. */
  const written = new Map<string, number>()
  const visit = async ({ copy, sync }: Site): Promise<void> => {
    await copy()
    // Replaced files stay for 30 rounds.
    for (let round = 0; round < 31; round++) await sync.flush()
    await copy()
    for (const name of await readdir(hub)) written.set(name, (await stat(join(hub, name))).size)
  }
  const contentsOf = async ({ db }: Site): Promise<string> => JSON.stringify(await db.iterator().all())

  await oslo.db.put('from oslo', 'hei')
  await visit(oslo)
  await visit(lisbon)
  for (let round = 0; round < ROUNDS; round++) {
    const value = (): string => randomBytes(VALUE_BYTES * 3 / 4).toString('base64')
    await lisbon.db.batch(Array.from({ length: KEYS }, (_, i) => ({ type: 'put', key: `k${i}`, value: value() })))
    await lisbon.sync.flush()
    if (round === 2) await visit(lisbon).then(() => visit(oslo))
  }
  for (const site of sites) await visit(site)
  const expected = await contentsOf(lisbon)
  t.ok((await Promise.all(sites.map(contentsOf))).every(contents => contents === expected), 'all sites are equal')
  const left = await readdir(hub)
  t.ok(left.length < written.size, `deletions have travelled: ${left.length} of ${written.size} files are left`)

  await rm(join(hub, left.find(name => name.endsWith('-0.qlx')) as string))
  await visit(lisbon)
  const newcomer = await start('lima', 'pull')
  t.ok(await contentsOf(newcomer) === expected, 'a lost file was written again, and a new site gets everything')

  const files = written.size
  for (const site of [oslo, lisbon]) await visit(site)
  t.equal(written.size, files, 'nothing is written at rest')
  const times = [...written.values()].reduce((sum, bytes) => sum + bytes) / (ROUNDS * KEYS * VALUE_BYTES)
  t.ok(times < 4, `${times.toFixed(1)} times the changes were written`)
  t.deepEqual([lisbon.sync.stats().error, lisbon.sync.stats().sites.map(({ site }) => site)], [null, ['oslo']])
})
