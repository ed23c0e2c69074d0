/**
 * Real programs take writes through the forwarded ports of three hosts, while switchovers, restarts, stops, scripts,
 * kills and freezes come alone and in pairs. With `--health`, a dependency also fails, and a rate limit is reached.
 * The callers' record and the scripts' own marks decide, not the status.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import test from 'tape'
import { Random } from '../../support/check/random.ts'
import type { Call } from '../../support/program/callers.ts'
import { Callers } from '../../support/program/callers.ts'
import { setHealth, withHealthRoute } from '../../support/program/dependency.ts'
import { Fleet, FORWARDED_PORT } from '../../support/program/fleet.ts'
import type { Started } from '../../support/program/machines.ts'
import type { RealProgram } from '../../support/program/real-programs.ts'
import { dynalite, pouchdbServer } from '../../support/program/real-programs.ts'
import { statusWhen } from '../../support/program/status.ts'
import type { Host } from '../../support/standby/network.ts'
import { searchSeeds } from '../../support/tier.ts'
import { eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 1_800_000
const ORDERS = ['switchover', 'restart', 'stop', 'script'] as const
const FAULTS = ['kill', 'freeze'] as const
/** The rounds in which something disturbs an order. Each order and each fault also has a round of its own. */
const PAIRS = 8
const HANG_SECONDS = 30
const HEALTH = ['--health', '/health', '--hang-timeout', `${HANG_SECONDS}s`]
/** Marks its start outside the cluster, adds 1 to its counter, prints all counters, and ends after a while. */
const SCRIPT = `const [marks, id, ms] = process.argv.slice(1)
  require('node:fs').appendFileSync(marks, id + '\\n')
  const db = new (require(${JSON.stringify(createRequire(import.meta.url).resolve('classic-level'))}).ClassicLevel)('scripts')
  db.get(id).then(count => db.put(id, Number(count ?? 0) + 1)).then(() => db.iterator().all()).then(counters => {
    console.log(JSON.stringify(counters))
    setTimeout(() => {}, ms)
  })`

type Order = typeof ORDERS[number]
type Fault = typeof FAULTS[number]
type Round = [name: string, run: () => Promise<unknown>]

function exists (pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

function endingsIn (fleet: Fleet): string[] {
  return fleet.history.flatMap(one => one.events('program-ended').map(({ message }) => message))
}

/** The rounds in which the health check fails, or says nothing, while all other routes work. Two of them move the program. */
function healthRounds (t: Test, fleet: Fleet, callers: Callers): Round[] {
  const { hosts } = fleet.network
  const monitor = fleet.monitorOf(hosts[0])

  const failedSince = (length: number): Call[] =>
    callers.calls.slice(length).filter(({ outcome }) => outcome !== null && outcome !== 'acknowledged')

  let isPaused = false
  /**
   * Resolves once the program has been stopped for its status, and another machine has it in this state. After the first
   * such move, the next would wait for ten minutes, so an operator orders it.
   */
  async function failOn (failing: readonly Host[], from: Host, state: string): Promise<void> {
    const supervisor = fleet.supervisorOf(from)
    const { length } = supervisor.events('program-ended')
    setHealth(failing, 503)
    if (isPaused) {
      await statusWhen(monitor, ({ program }) => program?.state === 'unhealthy')
      const order = fleet.steer('switchover', from)
      await statusWhen(monitor, ({ program }) => program?.state === state && program.machine !== from.name)
      await order.kill()
      return
    }
    isPaused = true
    await supervisor.until(() => supervisor.events('program-ended').length > length)
    await statusWhen(monitor, ({ program }) => program?.state === state && program.machine !== from.name)
  }
  /** Outlasts `--hang-timeout`, during which the same process has to serve all callers. */
  async function staysServed (what: string, health: string): Promise<void> {
    await callers.untilServed()
    const [host] = await fleet.listening() as [Host]
    const { program: pid } = fleet.supervisorOf(host)
    const { length } = callers.calls
    await delay(1000 * (HANG_SECONDS + 12))
    await callers.untilServed()
    const failed = failedSince(length)
    const status = await statusWhen(monitor, ({ program }) => program)
    t.same([exists(pid), failed, status.health], [true, [], health], `${what}: ${status.summary.text}`)
    setHealth(hosts, 200)
    await statusWhen(monitor, ({ program }) => program?.state === 'running' && !program.isRateLimited)
  }

  return [
    ['a dependency is down for all', async () => {
      const host = await fleet.heal()
      const { length } = callers.calls
      await failOn(hosts, host, 'unhealthy')
      await staysServed('the successor', 'bad')
      // These programs end at SIGTERM without finishing their requests.
      const failed = failedSince(length)
      t.equal(new Set(failed.map(({ caller }) => caller)).size, failed.length, `no caller has lost two calls: ${JSON.stringify(failed.slice(0, 8))}`)
    }],
    ['a dependency is down for one', async () => {
      const host = await fleet.heal()
      await failOn([host], host, 'running')
      setHealth([host], 200)
    }],
    ['a rate limit', async () => {
      setHealth(hosts, 429)
      await statusWhen(monitor, ({ program }) => program?.isRateLimited)
      await staysServed('the limited program', 'fair')
    }]
  ]
}

async function storm (t: Test, program: RealProgram, seed: number, hasHealthCheck: boolean): Promise<void> {
  const random = new Random(seed)
  const folder = await tempDirectory(t)
  const marks = join(folder, 'marks')
  writeFileSync(marks, '')
  const fleet = await Fleet.start(t, withHealthRoute(program, folder), ['--level', 'scripts', '--local', marks], hasHealthCheck ? HEALTH : [])
  const { hosts, forward } = fleet.network
  const refusals: string[] = []
  const ports = await Promise.all(hosts.map(({ name }) => forward(name, FORWARDED_PORT, ({ message }) => refusals.push(message))))
  const callers = new Callers(t, program.client, [...ports, ...ports].map(port => () => port))
  const scripts = new Map<string, Started>()
  let active = await fleet.heal()
  const standbys = (): Host[] => hosts.filter(host => host !== active)
  const names = (some: readonly Host[]): string[] => some.map(({ name }) => name)
  const callAll = (): Promise<string[]> => Promise.all(ports.map((port, caller) => callers.call(caller, port)))

  function startScript (host: Host, ms: number): Started {
    const id = `script-${scripts.size}`
    scripts.set(id, fleet.command(host, ['exec', '../node', '--', process.execPath, '-e', SCRIPT, marks, id, String(ms)]))
    return scripts.get(id) as Started
  }
  async function succeeds (what: string, command: Started): Promise<void> {
    if (await command.exited !== 0) throw new Error(`${what} has failed: ${command.stdout}${command.stderr}\n${fleet.logs()}`)
  }

  /** Undisturbed, each order succeeds, no connection is refused, and those after the program's end wait for the next. */
  async function alone (order: Order): Promise<void> {
    const [asked, target, { program: pid }] = [random.pick(hosts), random.pick(standbys()), fleet.supervisorOf(active)]
    refusals.length = 0
    const command = order === 'switchover' ? fleet.steer(order, asked, '--to', target.name) : fleet.steer(order === 'restart' ? order : 'stop', asked)
    await eventually(() => !exists(pid) || command.hasExited, timeout)
    const held = callAll()
    await succeeds(order, command)
    const expected = order === 'switchover' ? [target] : order === 'restart' ? [active] : []
    t.same([exists(pid), names(await fleet.listening())], [false, names(expected)], `${order}: it has ended, and listens on ${names(expected).join() || 'no host'}`)
    if (order === 'script') await succeeds(order, startScript(random.pick(hosts), 0))
    if (expected.length === 0) await succeeds('start', fleet.steer('start', random.pick(hosts)))
    t.same([await held, refusals], [Array(3).fill('acknowledged'), []], `${order}: new connections wait`)
  }

  function strike (fault: Fault, host: Host): Promise<void> {
    return fault === 'kill' ? fleet.kill(host, random.next() < 0.5) : fleet.freeze(host, random.pick([1000, 4000, 12_000]))
  }

  /** A fault hits the machine that has or gets the role, or another order overtakes this one, or its command dies. */
  async function disturbed (order: Order, disturbance: Fault | Order | 'interruption'): Promise<void> {
    const [asked, second, target, pauseMs] = [random.pick(hosts), random.pick(hosts), random.pick(standbys()), random.pick([0, 100, 400, 1200])]
    const victim = order === 'script' ? target : random.pick([active, target])
    const { program: pid } = fleet.supervisorOf(active)
    const give = (one: Order, host: Host): Started => one === 'script'
      ? startScript(host, 1500)
      : fleet.steer(one, host, ...one === 'switchover' ? ['--to', target.name] : [])
    if (order === 'script') await succeeds('stop', fleet.steer('stop', asked))
    const commands = [give(order, order === 'script' ? target : asked)]
    const [first] = commands as [Started]
    // A command takes a while to start, so most pauses begin with its first effect.
    if (random.next() < 0.75) await eventually(() => first.hasExited || (order === 'script' ? first.stdout !== '' : !exists(pid)), timeout)
    await delay(pauseMs)
    if (disturbance === 'interruption') await first.kill()
    else if (disturbance === 'kill' || disturbance === 'freeze') await strike(disturbance, victim)
    else commands.push(order === 'script' && disturbance === 'restart' ? fleet.steer('start', second) : give(disturbance, second))
    // A command may wait for a machine that is down, or for a program that another one has stopped.
    await Promise.race([Promise.all(commands.map(({ exited }) => exited)), delay(10_000)])
    await Promise.all([fleet.heal(), ...commands.map(({ exited }) => exited)])
  }

  const rounds: Round[] = ORDERS.map(order => [order, () => alone(order)])
  for (const fault of FAULTS) {
    rounds.push([fault, async () => {
      const victim = active
      await Promise.all([
        fault === 'kill' ? fleet.kill(victim, true) : fleet.freeze(victim, 12_000),
        // No operator acts until another machine serves.
        eventually(async () => await callers.call(0, ports[hosts.indexOf(standbys()[0] as Host)] as number) === 'acknowledged', timeout)
      ])
    }])
  }
  for (let i = 0; i < PAIRS; i++) {
    const [order, disturbance] = [ORDERS[i % ORDERS.length] as Order, random.pick([...FAULTS, ...FAULTS, 'interruption', random.pick(ORDERS)] as const)]
    rounds.push([`${order} and ${disturbance}`, () => disturbed(order, disturbance)])
  }
  if (hasHealthCheck) rounds.push(...healthRounds(t, fleet, callers))
  await callers.untilServed()
  for (const [name, round] of random.sample(rounds, rounds.length)) {
    await round()
    active = await fleet.heal()
    await callers.untilServed()
    await callers.compare(name, random.pick(ports))
  }

  await callers.stop()
  await succeeds('stop', fleet.steer('stop', active))
  const last = startScript(active, 0)
  await succeeds('the last script', last)
  const counters = new Map<string, string>(JSON.parse(last.stdout))
  const starts = readFileSync(marks, 'utf8').split('\n')
  for (const [id, { exited, stdout }] of scripts) {
    const found = [starts.filter(mark => mark === id).length, Number(counters.get(id) ?? 0)]
    const hasWritten = await exited === 0 || stdout !== ''
    t.ok((hasWritten ? ['1,1'] : ['0,0', '1,0', '1,1']).includes(found.join()), `${id}: exit ${await exited}, starts and writes ${found.join()}`)
  }
  const endings = endingsIn(fleet).map(message => message.includes('(status 503). It was asked to stop') ? 'a dependency' : message)
  t.same(endings, hasHealthCheck ? ['a dependency'] : [], 'the program has had no other failure')
}

for (const seed of searchSeeds(2, 2)) {
  test(`dynalite in a storm, seed ${seed}`, { timeout }, async t => { await storm(t, dynalite(), 2 * seed, seed % 2 === 1) })
  test(`pouchdb-server in a storm, seed ${seed}`, { timeout }, async t => { await storm(t, pouchdbServer(), 2 * seed + 1, seed % 2 === 0) })
}
