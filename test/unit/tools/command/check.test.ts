import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { runCommand } from '../../../support/run-command.ts'

const timeout = 30_000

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
    server.on('request', monitor(replicator, { others: urls }))
    return { db, url: urls[i] as string }
  }))
}

/** Monitors of one cluster, which want a login. The asked one, `a`, does not list itself, and hears nothing of those that are `silent`. */
async function startGuarded (t: Test, names: string[], silent: string[] = []): Promise<string> {
  const nodes: Array<{ id: string, name: string, role: string, url: string }> = []
  const urls = await Promise.all(names.map(async name => {
    const server = createServer((request, response) => {
      if (request.headers.authorization !== `Basic ${btoa('ann:50%off')}`) return response.writeHead(401).end('Log in')
      const digest = { position: 7, entries: 1, data: '01', table: '02' }
      response.end(JSON.stringify({ id: name, name, ...request.url === '/digest.json' ? digest : { nodes } }))
    }).listen(0, '127.0.0.1')
    t.teardown(() => { server.close().closeAllConnections() })
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    nodes.push({ id: name, name, role: 'member', url: name === 'a' || silent.includes(name) ? '' : url })
    return url
  }))
  return (urls[0] as string).replace('//', '//ann:50%off@')
}

test('check: all members, with the login of the first', { timeout }, async (t) => {
  const { code, stdout, stderr } = await runCommand(['check', await startGuarded(t, ['a', 'b', 'c'])])
  t.deepEqual([code, stderr], [0, ''])
  t.match(stdout, /All 3 nodes hold the same data/)
})

test('check: all is well only if all were compared', { timeout }, async (t) => {
  const silent = await runCommand(['check', await startGuarded(t, ['a', 'b', 'c'], ['c'])])
  t.deepEqual([silent.code, silent.stdout], [2, ''])
  t.match(silent.stderr, /No monitor of c answers/)
  const url = await startGuarded(t, ['a'])
  const twice = await runCommand(['check', url, `${url}/`])
  t.deepEqual([twice.code, twice.stdout], [2, ''])
  t.match(twice.stderr, /lead to the same node/)
  const alone = await runCommand(['check', await startGuarded(t, ['a', 'b'], ['b'])])
  t.match(alone.stderr, /does not know the others/)
  t.notOk(alone.stderr.includes('50%off'), 'a password is not told')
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
  const { code, stderr } = await runCommand(['check', ...urls])
  t.equal(code, 2)
  t.ok(stderr.includes(`${urls[1]}/: `) && stderr.includes('timeout'), stderr)
  t.deepEqual(asked, ['/status.json', '/status.json'])
})

test('check: the same, and not', { timeout }, async (t) => {
  const nodes = await startTwo(t)
  const urls = nodes.map(({ url }) => url)
  for (const { db } of nodes) await db.put('a', '1')
  const same = await runCommand(['check', '--json', ...urls])
  const { nodes: digests } = JSON.parse(same.stdout)
  t.equal(digests[0].data, digests[1].data)
  await nodes[0]?.db.put('b', '2')
  await nodes[1]?.db.put('b', '3')
  const differ = await runCommand(['check', ...urls])
  t.equal(differ.code, 1)
  t.match(differ.stdout, /^node .*\nberlin .*\noslo .*\n\nThe nodes hold different data\n$/)

  await nodes[1]?.db.put('c', '3')
  const never = await runCommand(['check', ...urls], true)
  t.equal(never.code, 2, 'they are at different positions')
  t.match(never.stderr, /reading \[#+-+\].*quorum-level: The write rate is too high/s)

  const alone = await runCommand(['check', urls[0] as string])
  t.match(alone.stderr, /has no two nodes with data/, 'each is a cluster of its own')

  const server = createServer((request, response) => { response.end('{"id":"","name":"a","nodes":[]}') }).listen(0, '127.0.0.1')
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  const failed = await runCommand(['check', `http://127.0.0.1:${(server.address() as AddressInfo).port}`])
  t.match(failed.stderr, /is in no cluster now/)
})
