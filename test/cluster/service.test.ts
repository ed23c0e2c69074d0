/** The service of the manual while its nodes are killed, one after the other. `SERVICE_SECONDS`: for how long. */
import { randomUUID } from 'node:crypto'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { restore } from '../../lib/add-ons/archive/index.ts'
import type { Status } from '../../lib/add-ons/monitor/index.ts'
import type { Job } from '../../lib/add-ons/queue/index.ts'
import { runCommand } from '../support/run-command.ts'
import { ADMIN_TOKEN, Follower, Service } from '../support/service.ts'

const seconds = Number(process.env.SERVICE_SECONDS ?? 20)
const timeout = (seconds + 180) * 1000

test('a service goes on while its nodes are killed, and nothing that it has told its users is wrong', { timeout }, async (t) => {
  const service = await Service.start(t)
  const over = new AbortController()
  const users = new Map<string, string>()
  let [visits, taken, number] = [0, 0, 0]

  /** Impatient: asks twice at once, often two nodes. Resolves with the answer, which has to be the same. */
  const insist = async (path: string, body?: object) => {
    const [one, other] = await Promise.all([service.ask('PUT', path, body), service.ask('PUT', path, body)])
    if (one.status !== other.status) t.fail(`${path}: first ${one.status}, then ${other.status}`)
    return one
  }

  /** Signs up, logs in, and looks at it on any node; two at a time want the same name. */
  const use = async () => {
    while (!over.signal.aborted) {
      const [id, name] = [randomUUID(), `user ${number++ >> 1}`]
      const { status } = await insist(`/users/${id}`, { name })
      if (status === 200) users.set(id, name)
      else if (status === 409) taken++
      else t.fail(`${status} for a new user`)
      const { body: { user }, cookie } = await service.ask('POST', '/login', { name })
      if (user === undefined || (user === id) !== (status === 200)) t.fail(`${name} logs in as ${user}, after ${status} for ${id}`)
      const seen = await service.ask('GET', '/me', undefined, cookie)
      if (seen.body.name !== name) t.fail(`a session of ${name} belongs to ${JSON.stringify(seen.body)}`)
      await insist(`/visits/${randomUUID()}`)
      visits++
    }
  }
  const live = await Follower.start(t, service, '/users')
  const load = Promise.all([use(), use(), use(), use()])

  const end = performance.now() + seconds * 1000
  let kills = 0
  for (; performance.now() < end; kills++) {
    await delay(1000 + 2000 * Math.random())
    // The first one is that which the live list comes from.
    const victim = kills === 0 ? live.node : Math.floor(Math.random() * 3)
    await service.kill(victim, kills % 4 === 3 ? 'SIGTERM' : 'SIGKILL')
    // The first one loses its disk, too.
    if (kills === 0) await rm(join(service.directory, `db${victim + 1}`), { recursive: true })
    await delay(3000 * Math.random())
    service.run(victim)
    await service.ready(victim)
  }
  over.abort()
  await load
  t.comment(`${kills} kills, ${users.size} users, ${taken} names were taken, ${visits} visits, ${live.connections} connections of the live list`)
  // One more, of which the list must hear.
  const last = randomUUID()
  t.equal((await service.ask('PUT', `/users/${last}`, { name: 'the last one' })).status, 200)
  users.set(last, 'the last one')
  const followed = await live.entries()

  const count = async (name: string) => (await service.ask('GET', `/counters/${name}`)).body
  t.ok(users.size > 1 && taken > 0 && live.connections > 1, 'there was something to see')
  t.equal(live.replacements, 0, 'the live list went on where it was, on another node')
  t.equal(new Set(users.values()).size, users.size, 'no name was given twice')
  t.equal(await count('users'), users.size, 'as many users as were told so')
  t.equal(await count('visits'), visits, 'each visit counts once')

  const expected = [...users].sort(([a], [b]) => a < b ? -1 : 1).map(([id, name]) => [id, { name, lowerName: name }])
  t.deepEqual(await (await Follower.start(t, service, '/users')).entries(), expected, 'the users are those who were told so')
  t.deepEqual(followed, expected, 'and so says the live list')

  const { cookie } = await service.ask('POST', '/login', { name: 'The Last One' })
  const inbox = await Follower.start(t, service, '/me/inbox', last, cookie)
  while ((await inbox.copy.db.keys().all()).length === 0) await delay(50)
  t.deepEqual((await inbox.entries()).map(([, text]) => text), ['Welcome, the last one'], 'a user sees only their own inbox')
  await fetch(`${service.urls[(inbox.node + 1) % 3]}/logout`, { method: 'POST', headers: { cookie } })
  while (inbox.copy.status !== 'failed') await delay(50)
  t.equal((inbox.copy.error as NodeJS.ErrnoException).code, 'LEVEL_UNAUTHORIZED', 'until they log out on another node')

  const { body: reports } = await service.ask('GET', '/reports') as { body: Array<[string, { visits: number, by: string }]> }
  t.ok(reports.length > 0 && reports.every(([, { visits }], i) => visits >= (reports[i - 1]?.[1].visits ?? 0)), `${reports.length} reports, in order`)

  const tokenFile = join(service.directory, 'token')
  await writeFile(tokenFile, ADMIN_TOKEN)
  const check = await runCommand(['check', ...service.urls.map(url => `${url}/monitor`), '--token-file', tokenFile])
  t.equal(check.code, 0, `all nodes hold the same: ${check.stdout}${check.stderr}`)

  // The backup comes some seconds behind. A report is written every second, so it is hardly ever seen to lack nothing.
  const reportsOfNodes = async () => {
    const { nodes } = await (await fetch(`${service.urls[0]}/monitor/status.json`)).json() as Status
    return nodes.flatMap(({ self }) => self ?? [])
  }
  const written = Math.max(...(await reportsOfNodes()).map(({ applied }) => applied))
  // Whoever archives may have been killed last.
  while (!(await reportsOfNodes()).some(({ applied, archive }) => archive.running && applied - archive.behindEntries >= written)) await delay(100)
  const restored = new MemoryLevel<string, string>()
  await restore({ folder: service.backup, into: restored, ttl: false })
  const kept = await restored.sublevel<string, object>('users', { valueEncoding: 'json' }).iterator().all()
  t.deepEqual(kept, expected, 'and so does the backup')
  // The jobs of a killed worker may still wait for its lease to end.
  const welcomed = (await restored.sublevel('inbox').keys().all()).map(key => key.split('/')[0])
  const jobsIn = (state: string) => restored.sublevel<string, Job<{ user: string }>>(['welcomes', state], { valueEncoding: 'json' }).values().all()
  const jobs = [...await jobsIn('due'), ...await jobsIn('running')]
  t.deepEqual([...welcomed, ...jobs.map(({ payload }) => payload.user)].sort(), [...users.keys()].sort(), 'each user has one welcome, or its job')
})

test('a single node stores its last write in the backup when it is stopped', { timeout }, async (t) => {
  const service = await Service.start(t, ['db1'])
  await Follower.start(t, service, '/users')
  await service.ask('PUT', '/users/17', { name: 'Ann' })
  t.equal(await service.kill(0, 'SIGTERM'), 0, 'it exits by itself, with a live stream open')
  const restored = new MemoryLevel<string, string>()
  await restore({ folder: service.backup, into: restored, ttl: false })
  t.equal(await restored.sublevel('users').get('17'), '{"name":"Ann","lowerName":"ann"}')
})
