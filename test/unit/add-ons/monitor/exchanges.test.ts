import { once } from 'node:events'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { ExchangeStats, LinkStats } from '../../../../index.ts'
import { Replicator } from '../../../../index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import type { Status, Watched } from '../../../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { readSelf } from '../../../../lib/add-ons/monitor/self.ts'
import { runCommand } from '../../../support/run-command.ts'

const timeout = 60_000

const link: LinkStats = { kind: 'stream', to: 'oslo:4000', site: 'oslo', connected: true, lastContact: 1000, unsent: 0, lagMs: 0, error: null }
const well: ExchangeStats = {
  name: 'calendar', site: 'lisbon', direction: 'both', status: 'running', keys: 9, conflicts: 2, tombstones: 0, pending: 0, writers: 2, lagMs: 0, errors: 0, error: null, secrets: [], links: [link], sites: [{ site: 'oslo', lastHeard: 1000 }]
}

async function serve (t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function start (t: Test, name: string) {
  const replicator = Replicator(new MemoryLevel(), { name })
  t.teardown(async () => { await replicator.close() })
  await replicator.ready()
  return replicator
}

/** The monitor of a node that reports these exchanges. With `others`, the node has a second member, of that id. */
async function reporting (t: Test, exchanges: () => ExchangeStats[], others?: { id: string, urls: string[] }): Promise<string> {
  const replicator = await start(t, 'db1')
  const watched: Watched = {
    db: replicator.db,
    stats () {
      const stats = { ...replicator.stats(), exchanges: exchanges() }
      if (others === undefined) return stats
      const peer = { id: others.id, name: 'db2', connected: true } as typeof stats.peers[number]
      return { ...stats, members: [stats.id, others.id], live: [stats.id, others.id], peers: [peer] }
    },
    trace: () => replicator.trace(),
    digest: () => replicator.digest(),
    on: (event, listener) => replicator.on(event, listener)
  }
  return await serve(t, monitor(watched, { others: others?.urls }))
}

const textOf = async (url: string): Promise<string> => await (await fetch(url)).text()
const statusOf = async (url: string): Promise<Status> => JSON.parse(await textOf(`${url}/status.json`)) as Status

test('two sites with a conflict are shown, and so is the loss of one', { timeout }, async (t) => {
  const [lisbon, oslo] = [await start(t, 'db1'), await start(t, 'db2')]
  const url = await serve(t, monitor(lisbon))
  t.notOk((await textOf(url)).includes('Exchanges'), 'nothing without an exchange')
  await Promise.all([lisbon.db.put('monday', 'dentist'), oslo.db.put('monday', 'skiing')])
  const there = exchange(oslo, { db: oslo.db, site: 'oslo' })
  const { address: { port } } = await there.listen({ host: '127.0.0.1', port: 0 })
  const here = exchange(lisbon, { db: lisbon.db, site: 'lisbon', peers: [{ host: '127.0.0.1', port }], onError: () => {} })
  await here.flush()

  const { health, exchanges: [shown] } = await statusOf(url)
  t.deepEqual([health, shown?.state, shown?.conflicts, shown?.links[0]?.to], ['good', 'running', 1, `oslo (127.0.0.1:${port})`])
  t.match(await textOf(`${url}/metrics`), /^quorum_level_exchange_conflicts{exchange="default"} 1$/m)
  t.match((await runCommand(['status', url])).stdout, /^default +db1 +lisbon +1 of 1 +0 ms +.* ago +1 +0 +running$/m)

  t.match(await textOf(url), /last heard: oslo .* ago/)

  await there.close()
  while (here.stats().links[0]?.connected === true) await new Promise(resolve => setTimeout(resolve, 5))
  t.equal((await statusOf(url)).health, 'fair')
  t.deepEqual(here.stats().sites.map(({ site }) => site), ['oslo'])
  t.match(await textOf(`${url}/metrics`), /^quorum_level_exchange_links{exchange="default",state="disconnected"} 1$/m)
})

test('an exchange in trouble is not healthy, and the node stays ready', { timeout }, async (t) => {
  let now = well
  const url = await reporting(t, () => [now])
  const away = { ...link, connected: false }
  const cases: Array<[Partial<ExchangeStats>, health: string, state: RegExp]> = [
    [{ status: 'held' }, 'bad', /^held: /],
    [{ status: 'stopped' }, 'bad', /^stopped$/],
    [{ status: 'starting' }, 'fair', /^starting$/],
    [{ error: { code: 'EIO', message: 'no disk' } }, 'fair', /^failing: no disk \(EIO\)$/],
    [{ error: { code: '', message: '' } }, 'fair', /^failing: /],
    [{ links: [link, away, away] }, 'fair', /^not connected with oslo \(oslo:4000\) and 1 more$/],
    [{ lagMs: 600_000 }, 'fair', /^10 min behind$/],
    [{ direction: 'pull', links: [{ ...link, kind: 'folder', site: null }], sites: [] }, 'fair', /^alone: its folder has no file of another/],
    [{ links: [] }, 'fair', /^not connected with any site$/]
  ]
  for (const [trouble, health, state] of cases) {
    now = { ...well, ...trouble }
    const { exchanges: [shown], ...status } = await statusOf(url)
    t.match(String(shown?.state), state)
    t.deepEqual([status.health, status.remarks], [health, [{ health, text: `The exchange calendar on db1 is ${shown?.state}` }]])
    t.deepEqual([await textOf(`${url}/readyz`), await textOf(`${url}/livez`)], ['ok\n', 'ok\n'])
  }
})

test('a site whose readers never write is healthy', { timeout }, async (t) => {
  const url = await reporting(t, () => [{ ...well, links: [{ ...link, kind: 'folder', site: null }], sites: [] }])
  const { health, remarks, exchanges: [shown] } = await statusOf(url)
  t.deepEqual([health, remarks, shown?.state], ['good', [], 'alone: its folder has no file of another site'])
})

test('names and errors stay text, and a thousand links add no series', { timeout }, async (t) => {
  const text = '<img src=x>"\n\x1b[2J'
  const error = { code: text, message: text }
  let links: LinkStats[] = [{ ...link, kind: 'folder', to: text, site: text, error }]
  const url = await reporting(t, () => [{ ...well, name: text, site: text, error, links, sites: [{ site: text, lastHeard: null }] }])
  const series = async (): Promise<string[]> => (await textOf(`${url}/metrics`)).match(/^quorum_level_exchange.*}/gm) ?? []
  const few = await series()
  t.ok(few.includes('quorum_level_exchange_failing{exchange="<img src=x>\\"\\n\x1b[2J"}'))
  links = [...Array.from({ length: 1000 }, (_, i) => ({ ...link, to: '', site: `page ${i}` })), ...links]
  t.deepEqual(await series(), few)

  const page = await textOf(url)
  t.notOk(page.includes('<img'), 'on the page')
  t.ok(page.includes('and 996 more') && page.includes('1,001 of 1,001'))
  t.ok((await statusOf(url)).exchanges[0]?.links[0]?.error.includes(text), 'the link that fails is among those shown')
  t.ok((await textOf(`${url}/node.json`)).length < 2000)
  const { code, stdout } = await runCommand(['status', url])
  t.deepEqual([code, stdout.includes('\x1b'), stdout.includes('"\n')], [1, false, false], 'in a terminal')
})

test('what other members report is shown, and earlier versions report nothing', { timeout }, async (t) => {
  const other = JSON.parse(await textOf(`${await reporting(t, () => [well])}/node.json`))
  let answer = other
  const otherUrl = await serve(t, (request, response) => { response.end(JSON.stringify(answer)) })
  const url = await reporting(t, () => [{ ...well, links: [] }], { id: other.id, urls: [otherUrl] })
  const states = async (): Promise<string[]> => (await statusOf(url)).exchanges.map(({ node, health, state }) => `${node} ${health}: ${state}`)
  t.deepEqual(await states(), ['db1 good: connected through another member', 'db2 good: running'])
  answer = { ...other, exchanges: undefined }
  t.deepEqual(await states(), ['db1 fair: not connected with any site'])
  answer = { ...other, exchanges: [null, { name: 7, status: 'newer', links: [null, 'x'] }] }
  t.deepEqual((await states()).slice(0, 2), ['db2 fair: in an unknown state', 'db2 fair: newer'])
  t.deepEqual(readSelf({ ...other, exchanges: 'many' })?.exchanges, [])

  answer = { ...await statusOf(await reporting(t, () => [])), exchanges: undefined }
  t.equal((await runCommand(['status', otherUrl])).code, 0, 'the command reads the status of an earlier monitor')
})
