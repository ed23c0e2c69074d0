/**
 * Orders, kills and freezes are mixed with bad deployments, while a caller at each machine writes, and reads its
 * status. Only the callers' experience decides whether the status and the exit codes were true.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import test from 'tape'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import { Random } from '../../support/check/random.ts'
import type { ServiceHost } from '../../support/program/service.ts'
import { NAIVE_STOP, request, service } from '../../support/program/service.ts'
import { statusWhen, untilStandbys } from '../../support/program/status.ts'
import { searchSeeds } from '../../support/tier.ts'
import { defer, eventually } from '../../support/toolkit.ts'

const timeout = 1_200_000
const LAG_SECONDS = Number(/lags by at most (\d+) s/.exec(readFileSync('docs/reference/run.md', 'utf8'))?.[1])
/** The kill of a hung program must come too late to keep the status within its limit. */
const FLAGS = ['--health', '/health', '--hang-timeout', `${LAG_SECONDS + 8}s`, '--stop-timeout', '2s']

/** Asks one machine all the time. */
class Witness {
  readonly acknowledged: string[] = []
  /** The longest time between two claims that the program runs, with no served request in between. */
  longestMs = 0
  #firstClaimAt: number | undefined
  readonly ended: Promise<unknown>

  constructor (host: ServiceHost, over: AbortSignal) {
    this.ended = Promise.all([this.#call(host, over), this.#watch(host, over)])
  }

  async #call ({ name, port }: ServiceHost, over: AbortSignal): Promise<void> {
    for (let i = 0; !over.aborted; i++, await delay(200)) {
      if (await request(port, `/put/${name}-${i}`, 3000) === null) continue
      this.acknowledged.push(`${name}-${i}`)
      this.#firstClaimAt = undefined
    }
  }

  async #watch (host: ServiceHost, over: AbortSignal): Promise<void> {
    for (; !over.aborted; await delay(500)) {
      const askedAt = performance.now()
      const status = await fetch(`http://${host.machine.monitor}/status.json`, { signal: AbortSignal.timeout(2000) })
        .then(response => response.json() as Promise<Status>).catch(() => null)
      if (status === null) continue
      if (status.health !== 'good' && status.program?.state !== 'running' && !await host.isActive()) continue
      this.longestMs = Math.max(this.longestMs, askedAt - (this.#firstClaimAt ??= askedAt))
    }
  }
}

async function storm (t: Test, seed: number): Promise<void> {
  const random = new Random(seed)
  const hosts = await service(t, FLAGS)
  for (const host of hosts) host.start()
  const over = new AbortController()
  defer(t, () => { over.abort() })
  const witnesses = hosts.map(host => new Witness(host, over.signal))
  let active = hosts[0]
  const standby = (): ServiceHost => random.pick(hosts.filter(host => host !== active))

  /** After the exit code 0 of any order but a stop, each machine serves the active one's latest release. */
  async function steer (expected: number, action: string, ...flags: string[]): Promise<string> {
    const { code, text } = await random.pick(hosts).machine.steer(action, ...flags)
    t.equal(code, expected, `${action}: ${text.trim()}`)
    if (code !== 0 || action === 'stop') return text
    active = hosts.find(({ name }) => text.startsWith(`The program runs on ${name}`))!
    const replies = await Promise.all(hosts.map(({ port }) => request(port, '/', 5000)))
    t.same(replies, hosts.map(() => `${active.name} release ${active.release}`))
    return text
  }
  const untilMoved = (asked: ServiceHost): Promise<Status> =>
    statusWhen(asked.machine, ({ program }) => program?.state === 'running' && program.machine !== active.name)

  const rounds: Record<string, () => Promise<unknown>> = {
    switchover: () => steer(0, 'switchover', '--to', standby().name),
    async stop () {
      await steer(0, 'stop')
      await steer(0, 'start')
    },
    async kill () {
      await active.supervisor.kill()
      await untilMoved(standby())
      active.start()
    },
    async freeze () {
      const { child, program } = active.supervisor
      for (const pid of [child.pid!, program]) process.kill(pid, 'SIGSTOP')
      await untilMoved(standby()).finally(() => child.kill('SIGCONT'))
    },
    async 'a wrong port' () {
      const target = standby()
      target.deploy({ hasWrongPort: true })
      await steer(1, 'switchover', '--to', target.name)
      target.deploy()
    },
    async 'a deadlock' () {
      await request(active.port, '/stuck')
      await untilMoved(standby())
    },
    async 'a turned link' () {
      for (const host of hosts) host.deploy({}, host !== active)
      await steer(0, 'restart')
      active.prune(active.release - 1)
    },
    async 'a pruned release' () {
      const target = standby()
      target.prune()
      await untilStandbys(active.machine, 1)
      await steer(2, 'switchover', '--to', target.name)
      await steer(0, 'switchover')
      target.deploy()
    },
    async 'a stop that never ends' () {
      const former = active
      former.deploy({ code: NAIVE_STOP })
      await steer(0, 'restart')
      const stream = await fetch(`http://127.0.0.1:${standby().port}/events`)
      const broken = stream.text().then(() => false, () => true)
      t.match(await steer(0, 'switchover'), /had to be killed/)
      t.ok(await broken)
      former.deploy()
    }
  }
  for (const [name, round] of random.sample(Object.entries(rounds), Object.keys(rounds).length)) {
    await eventually(async () => {
      const reports = await Promise.all(hosts.map(({ machine }) => statusWhen(machine, ({ program, nodes }) =>
        program?.state === 'running' && program.standbys.length === 2 && nodes.every(({ live }) => live))))
      active = hosts.find(({ name }) => name === reports[0]?.program?.machine)!
      return new Set(reports.map(({ program }) => program?.term)).size === 1
    }, timeout)
    t.comment(name)
    await round()
  }

  await untilStandbys(hosts[0].machine, 2)
  over.abort()
  await Promise.all(witnesses.map(({ ended }) => ended))
  const stored = new Set(JSON.parse(await request(hosts[0].port, '/keys') ?? ''))
  for (const { acknowledged, longestMs } of witnesses) {
    t.ok(longestMs <= 1000 * LAG_SECONDS, `the status has lagged by ${Math.round(longestMs)} ms`)
    t.same(acknowledged.filter(key => !stored.has(key)), [], `none of ${acknowledged.length} writes is lost`)
  }
  t.ok(witnesses.some(({ longestMs }) => longestMs > 2000), 'the witnesses have seen the deadlock')
}

for (const seed of searchSeeds(2, 2)) {
  test(`the status and the exit codes are true in a storm, seed ${seed}`, { timeout }, async t => { await storm(t, seed) })
}
