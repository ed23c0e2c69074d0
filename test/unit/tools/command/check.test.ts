import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { runCommand as run } from '../../../support/run-command.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 30_000
const [adminToken, dataToken] = ['the-token-of-the-admin', 'the-token-of-a-program']

async function check (t: Test, words: string[], terminal = false, token = adminToken): ReturnType<typeof run> {
  const file = join(await tempDirectory(t), 'token')
  await writeFile(file, `${token}\n`)
  return await run(['check', ...words, '--token-file', file], terminal)
}

/** Two nodes that are clusters of their own, so that their data can differ; and their monitors, which know each other. */
async function startTwo (t: Test): Promise<Array<{ db: MemoryLevel, url: string }>> {
  const servers = ['berlin', 'oslo'].map(name => ({ name, server: createServer().listen(0, '127.0.0.1') }))
  await Promise.all(servers.map(async ({ server }) => { await once(server, 'listening') }))
  const urls = servers.map(({ server }) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  return await Promise.all(servers.map(async ({ name, server }, i) => {
    const db = new MemoryLevel()
    const replicator = Replicator(db, { name })
    t.teardown(async () => { server.close().closeAllConnections(); await replicator.close() })
    await replicator.ready()
    server.on('request', monitor(replicator, { others: urls, adminToken, dataTokens: [{ token: dataToken }] }))
    return { db, url: urls[i] as string }
  }))
}

/** Monitors behind a proxy that wants a login. */
async function startGuarded (t: Test, names: string[]): Promise<string[]> {
  return await Promise.all(names.map(async name => {
    const server = createServer((request, response) => {
      if (request.headers.authorization !== `Basic ${btoa('ann:50%off')}`) return response.writeHead(401).end('Log in')
      response.end(JSON.stringify({ id: name, name, position: 7, entries: 1, data: '01', table: '02' }))
    }).listen(0, '127.0.0.1')
    t.teardown(() => { server.close().closeAllConnections() })
    await once(server, 'listening')
    return `http://ann:50%off@127.0.0.1:${(server.address() as AddressInfo).port}`
  }))
}

test('check: all is well only if different nodes were compared', { timeout }, async (t) => {
  const urls = await startGuarded(t, ['a', 'b', 'c'])
  t.match((await check(t, urls)).stdout, /All 3 nodes hold the same data/)
  for (const [words, message] of [[[urls[0]!, `${urls[0]}/`], /lead to the same node/], [[urls[0]!], /at least two nodes/]] as const) {
    const { code, stdout, stderr } = await check(t, [...words])
    t.deepEqual([code, stdout, stderr.includes('50%off')], [2, '', false])
    t.match(stderr, message)
  }
})

test('a digest needs the admin token', { timeout }, async (t) => {
  const urls = (await startTwo(t)).map(({ url }) => url)
  for (const method of ['GET', 'HEAD']) t.equal((await fetch(`${urls[0]}/digest.json`, { method })).status, 401)
  for (const token of [dataToken, `${adminToken}2`]) {
    const { code, stdout, stderr } = await check(t, urls, false, token)
    t.deepEqual([code, stdout], [2, ''])
    t.match(stderr, /A digest needs the admin token/)
  }
  t.match((await run(['check', ...urls])).stderr, /This needs the admin token/)
})

test('check: a node that stands still is found before any reads', { timeout }, async (t) => {
  const asked: Array<string | undefined> = []
  const urls = await Promise.all(['a', 'b'].map(async name => {
    const server = createServer((request, response) => {
      asked.push(request.url)
      if (name === 'a') response.end('{"id":"a","name":"a","position":1,"data":"01"}')
    }).listen(0, '127.0.0.1')
    t.teardown(() => { server.close().closeAllConnections() })
    await once(server, 'listening')
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }))
  const { code, stderr } = await check(t, [...urls])
  t.equal(code, 2)
  t.ok(stderr.includes(`${urls[1]}/: `) && stderr.includes('timeout'), stderr)
  t.deepEqual(asked, ['/status.json', '/status.json'])
})

test('check: the same, and not', { timeout }, async (t) => {
  const nodes = await startTwo(t)
  const urls = nodes.map(({ url }) => url)
  for (const { db } of nodes) await db.put('a', '1')
  const same = await check(t, ['--json', ...urls])
  const { nodes: digests } = JSON.parse(same.stdout)
  t.equal(digests[0].data, digests[1].data)
  await nodes[0]?.db.put('b', '2')
  await nodes[1]?.db.put('b', '3')
  const differ = await check(t, [...urls])
  t.equal(differ.code, 1)
  t.match(differ.stdout, /^node .*\nberlin .*\noslo .*\n\nThe nodes hold different data\n$/)

  await nodes[1]?.db.put('c', '3')
  const never = await check(t, [...urls], true)
  t.equal(never.code, 2, 'they are at different positions')
  t.match(never.stderr, /reading \[#+-+\].*quorum-level: The write rate is too high/s)
})
