/** HTTP requests, commands, secrets and restores that work with 0.6.0. */
import type { FileHandle } from 'node:fs/promises'
import { open, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { mock } from 'node:test'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { archive, restore } from '../../lib/add-ons/archive/index.ts'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { AccessList, clientSecrets } from '../../lib/tools/command/serve/access-list.ts'
import { deskOf, fill, serve, startNode } from '../support/admin.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'

const timeout = 30_000
const token = 'the-token-of-all-the-data'

async function start (t: Test) {
  const started = await startNode(t)
  const handler = monitor(started.replicator, { dataTokens: [{ token }] })
  const responses: Array<{ destroyed: boolean }> = []
  const address = await serve(t, (request, response) => {
    responses.push(response)
    handler(request, response)
  })
  const post = (route: string, body: object, signal: AbortSignal | null = null) =>
    fetch(`http://${address}/admin/${route}?reply=json`, { method: 'POST', headers: { 'quorum-level-token': token }, body: JSON.stringify(body), signal })
  return { ...started, post, responses }
}

test('a data token reaches no route that needed the admin token', { timeout }, async (t) => {
  const { post } = await start(t)
  for (const route of 'acknowledge dead discard erase locks members overwritten queues recover remove revive scrub'.split(' ')) {
    t.equal((await post(route, {})).status, 403, route)
  }
})

test('a clear of one batch is done although its client has gone', { timeout }, async (t) => {
  const { db, replicator, post, responses } = await start(t)
  await fill(db, 'a', 10)
  const client = new AbortController()
  mock.method(replicator, 'sync', async () => {
    client.abort()
    await eventually(() => responses[0]!.destroyed)
  }, { times: 1 })
  t.equal(await post('clear', { prefix: 'a' }, client.signal).catch(({ name }) => name), 'AbortError')
  await eventually(async () => (await db.keys().all()).length === 0)
})

test('writes to a table without indexes get no warning in their replies', { timeout }, async (t) => {
  const { replicator, post } = await start(t)
  await table(replicator, 'notes').ready()
  const replyTo = async (route: string, body: object) => await (await post(route, { sublevel: 'notes', ...body })).json()
  t.deepEqual(await replyTo('put', { entries: ['a', 'b'].map(key => ({ key, value: '{}' })) }), { written: 2 })
  t.deepEqual(await replyTo('del', { key: 'a' }), {})
  t.deepEqual(await replyTo('clear', { all: true }), { deleted: 1 })
})

test('load keeps its report, and names the repair on standard error', { timeout }, async (t) => {
  const { replicator, node } = await startNode(t)
  await table(replicator, 'orders', { indexes: { byStatus: ['status'] } }).ready()
  const { stdout, stderr } = await (await deskOf(t)).pipe('{"key":"!orders!a","value":"{}"}\n', `load ${node} - -y`)
  t.equal(stdout, 'Wrote 1 entry\nThe indexes of a table were not updated: call check() to repair them\n')
  t.match(stderr, /tables NODE orders --repair/)
})

test('a lone secret that looks like a heading works in the variable, but needs a right in a file', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'clients')
  const cases: Array<[text: string, inVariable: boolean, inFile: boolean]> = [
    ['**my-long-password**', true, false], ['(my-long-password)', true, false], ['my-long-password:', true, false],
    ['[my-long-password]', true, false], ['//my-long-password', true, false], ['*'.repeat(20), true, false],
    ['my-long-password', true, true], ['//my-long-password read-write', true, true],
    [`[billing-services]\n${token}`, false, false], ['{{client.secret.name}}', false, false]
  ]
  for (const [text, ...expected] of cases) {
    await writeFile(file, `${text}\n`)
    const lists = [new AccessList(clientSecrets, undefined, [], { QUORUM_LEVEL_CLIENT_SECRET: text }), new AccessList(clientSecrets, file, [], {})]
    const results = await Promise.allSettled(lists.map(list => list.read()))
    t.deepEqual(results.map(({ status }) => status === 'fulfilled'), expected, JSON.stringify(text))
  }
})

test('a restore needs no room in the temporary directory', { timeout }, async (t) => {
  const { db, replicator } = await startNode(t)
  const folder = await tempDirectory(t)
  const prefix = 'k'.repeat(1000)
  await fill(db, prefix, 2000, 'old')
  const backup = archive(replicator, folder)
  await backup.flush()
  await fill(db, prefix, 500, 'new')
  await backup.close()

  const handle = await open(new URL(import.meta.url))
  await handle.close()
  let room = 1_500_000
  defer(t, () => { mock.restoreAll() })
  mock.method(Object.getPrototypeOf(handle), 'writeFile', async function (this: FileHandle, text: string) {
    const part = text.slice(0, room)
    room -= part.length
    await this.write(part)
    if (part !== text) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
  })
  const into = new MemoryLevel()
  let puts = 0
  into.hooks.prewrite.add(({ key }) => { if (key.length > prefix.length) puts++ })
  await restore({ folder, into })
  t.deepEqual([room, puts], [0, 2000], 'the disk became full, and each key was written once')
  t.equal((await into.values({ gte: prefix }).all()).join(''), 'new'.repeat(500) + 'old'.repeat(1500))
})
