/** Unmodified programs from npm start from their own data, and keep every acknowledged write through each fault. */
import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { branches } from '../../../lib/add-ons/archive/index.ts'
import type { Machine } from '../../support/program/machines.ts'
import { isAlive, site, Started } from '../../support/program/machines.ts'
import type { Client, RealProgram, Records } from '../../support/program/real-programs.ts'
import { dynalite, pouchdbServer, yjsServer } from '../../support/program/real-programs.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 1_200_000
const [WAIT_MS, RETRY_MS] = [180_000, 100]
const [WRITERS, WRITES] = [4, 12]

const bodyOf = (id: string): string => `${id} é `.repeat(20)

/** Writes records, and knows which of them the program has acknowledged. */
class Ledger {
  readonly #t: Test
  readonly #client: Client
  /** The port of the program's latest start. */
  readonly #port: () => number
  /** The acknowledged records, and those that a read has shown. */
  readonly #kept = new Set<string>()
  /** The records whose write has begun since the last read. */
  readonly #begun = new Set<string>()
  #lastId = 0

  constructor (t: Test, client: Client, port: () => number) {
    this.#t = t
    this.#client = client
    this.#port = port
  }

  get kept (): string[] { return [...this.#kept] }

  /** Writes before, during and after the fault, and then compares the program's records. */
  async across (name: string, fault: () => Promise<unknown> = async () => {}): Promise<void> {
    const stop = new AbortController()
    let [acknowledged, lastError]: [number, unknown] = [0, null]
    const writers = Array.from({ length: WRITERS }, async () => {
      for (; !stop.signal.aborted; await delay(RETRY_MS)) {
        const id = `record-${++this.#lastId}`
        this.#begun.add(id)
        await this.#client.write(this.#port(), id, bodyOf(id)).then(() => { this.#kept.add(id); acknowledged++ }, error => { lastError = error })
      }
    })
    const more = (goal = acknowledged + WRITES): Promise<unknown> =>
      eventually(() => acknowledged >= goal, WAIT_MS).catch(() => { throw new Error(`${name}: no acknowledgements`, { cause: lastError }) })
    await more().then(() => fault()).then(() => more()).finally(() => { stop.abort() })
    await Promise.all(writers)
    await this.compare(name)
  }

  async compare (name: string): Promise<void> {
    const [records = {}, ...others] = await this.retry(port => this.#client.read(port))
    for (const id of this.#begun) if (id in records) this.#kept.add(id)
    this.#begun.clear()
    const differences = (found: Records): string[] =>
      [...new Set([...this.#kept, ...Object.keys(found)])].filter(id => !this.#kept.has(id) || found[id] !== bodyOf(id))
    this.#t.same([records, ...others].flatMap(differences), [], `${name}: ${this.#kept.size} records`)
  }

  /** Repeats the call while the program starts. */
  async retry<T> (call: (port: number) => Promise<T>): Promise<T> {
    for (const deadline = performance.now() + WAIT_MS; ; await delay(RETRY_MS)) {
      try {
        return await call(this.#port())
      } catch (error) {
        if (performance.now() > deadline) throw error
      }
    }
  }

  async answers (): Promise<void> { await this.retry(async port => (await fetch(`http://127.0.0.1:${port}`)).arrayBuffer()) }
}

/** A machine, with its latest supervisor and its program's port. */
interface Host { readonly machine: Machine, readonly port: number, supervisor: Started }

async function survives (t: Test, { project, declaration, files = [], start, client }: RealProgram): Promise<void> {
  const { machines, folder } = await site(t, project)
  const ports = await freePorts(3)
  const hosts = machines.map((machine, i) => ({ machine, port: ports[i] })) as [Host, Host, Host]
  const [first] = hosts
  const supervisors: Started[] = []
  const declared = [declaration, 'data', ...files]
  const archive = join(folder, 'archive')
  let flags = [...declared, '--archive', archive]
  let isPlain = true

  const startedAt = ({ supervisor }: Host): number => Date.parse((supervisor.events('program-started').at(-1) as any)?.time ?? '1970')
  const active = (): Host => hosts.reduce((latest, host) => startedAt(host) > startedAt(latest) ? host : latest)
  const ledger = new Ledger(t, client, () => (isPlain ? first : active()).port)
  const boot = (host: Host): void => { supervisors.push(host.supervisor = host.machine.join({ ...start(host.port), flags })) }
  const succeeded = (host: Host): Promise<unknown> => eventually(() => active() !== host, WAIT_MS)
  const wipe = ({ machine }: Host): void => {
    for (const path of [machine.directory, machine.home]) rmSync(path, { recursive: true, force: true, maxRetries: 5 })
    mkdirSync(machine.home)
  }
  const signal = ({ supervisor }: Host, name: NodeJS.Signals): void => {
    for (const pid of [supervisor.child.pid, supervisor.program]) if (pid && isAlive(pid)) process.kill(pid, name)
  }

  /** Resolves when each node has caught up, and the cluster can lose any of them. */
  async function healthy (): Promise<void> {
    for (const { machine, supervisor } of hosts) {
      await eventually(async () => {
        if (supervisor.hasExited) throw new Error(supervisor.stderr)
        return await machine.isReady() || await delay(RETRY_MS, false)
      }, WAIT_MS)
    }
  }
  async function replace (host: Host, end: () => Promise<unknown>): Promise<void> {
    await end()
    await succeeded(host)
    boot(host)
    await healthy()
  }
  async function kill (host: Host): Promise<void> {
    signal(host, 'SIGKILL')
    await host.supervisor.exited
  }
  async function run (words: string[]): Promise<void> {
    const { code, stderr } = await first.machine.command(words)
    if (code !== 0) throw new Error(`${words[0]} has ended with ${code}: ${stderr}`)
  }
  async function compareExtras (name: string): Promise<void> {
    if (client.extras) t.same(...await ledger.retry(client.extras), `${name}: the other data`)
  }

  const { command, env } = start(first.port)
  const plain = first.machine.plain(command, env)
  await ledger.answers()
  await client.setUp?.(first.port)
  await ledger.across('the plain program')
  await plain.stop()

  await first.machine.adopt(declared)
  hosts.forEach(boot)
  isPlain = false
  await healthy()
  await ledger.compare('the adoption')
  await client.change?.(active().port)

  for (let kills = 1; kills <= 5; kills++) {
    await ledger.across(`kill ${kills}`, (host = active()) => replace(host, () => kill(host)))
  }

  const emptied = active()
  await ledger.across('a lost disk', () => replace(emptied, async () => { await kill(emptied); wipe(emptied) }))

  await ledger.across('a freeze', async (host = active()) => {
    const { program } = host.supervisor
    signal(host, 'SIGSTOP')
    await succeeded(host).finally(() => { signal(host, 'SIGCONT') })
    await eventually(() => !isAlive(program), WAIT_MS)
    await healthy()
  })

  // The active machine always restarts next, so each runs the program, also the one that has lost its disk.
  for (const left = new Set(hosts); left.size > 0;) {
    await ledger.across('a rolling restart', (host = active()) => replace(host, async () => {
      left.delete(host)
      t.equal(await host.supervisor.stop(), 0)
    }))
  }
  await compareExtras('the faults')

  // A drill: the backup becomes plain directories while the program takes writes, and a second program runs on them.
  const drill = join(folder, 'drill')
  let saved: string[] = []
  await ledger.across('an export of the archive', async () => {
    saved = ledger.kept
    const moment = new Date()
    const isArchived = async (): Promise<boolean> => (await branches(archive))[0]!.moments.some(({ to }) => to > moment)
    await eventually(async () => await isArchived() || await delay(RETRY_MS, false), WAIT_MS)
    await run(['export', archive, drill])
  })
  const [drillPort] = await freePorts(1) as [number]
  const second = new Started(t, start(drillPort).command, drill, start(drillPort).env ?? {})
  const copied = await ledger.retry(() => client.read(drillPort))
  const wrong = (records: Records): string[] => [...saved, ...Object.keys(records)].filter(id => records[id] !== bodyOf(id))
  t.same(copied.flatMap(wrong), [], `the drill: at least ${saved.length} records`)
  if (client.extras) t.same(...await client.extras(drillPort), 'the drill: the other data')
  await client.write(drillPort, 'drilled', 'yes')
  t.ok((await client.read(drillPort)).every(records => records.drilled === 'yes'), 'the drill: a write')
  await second.kill()

  // The archive follows within seconds, so a disaster before that would lose the latest writes.
  for (const { machine } of hosts) {
    const metrics = async (): Promise<string> => await (await fetch(`http://${machine.monitor}/metrics`)).text()
    await eventually(async () => /^quorum_level_archive_behind_seconds\S* 0$/m.test(await metrics()) || await delay(RETRY_MS, false), WAIT_MS)
  }
  await Promise.all(hosts.map(kill))
  hosts.forEach(wipe)
  await run(['restore', archive, first.machine.directory])
  await first.machine.adopt([])
  flags = declared
  hosts.forEach(boot)
  await healthy()
  await ledger.compare('the restore')
  await ledger.across('writes after the restore')
  await compareExtras('the restore')

  flags = [...declared, '--node-only']
  for (const host of [...hosts.filter(host => host !== active()), active()]) {
    t.equal(await host.supervisor.stop(), 0)
    boot(host)
    await healthy()
  }
  const exported = join(folder, 'exported')
  await run(['export', first.machine.monitor, exported])
  await Promise.all(hosts.map(({ supervisor }) => supervisor.kill()))
  wipe(first)
  renameSync(join(exported, 'data'), join(first.machine.home, 'data'))
  first.machine.plain(command, env)
  isPlain = true
  await ledger.compare('the export')
  await ledger.across('writes after the export')
  await compareExtras('the export')

  t.same(supervisors.flatMap(supervisor => supervisor.events('program-ended').map(({ message }) => message)), [], 'the program has never failed')
}

test('dynalite 4.0.0', { timeout }, async t => { await survives(t, dynalite()) })
test('pouchdb-server 4.2.0', { timeout }, async t => { await survives(t, pouchdbServer()) })
test('@y/websocket-server 0.1.1', { timeout }, async t => { await survives(t, yjsServer()) })
