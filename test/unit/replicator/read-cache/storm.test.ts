/**
 * Three members on classic-level, the third with `reads: 'local'`, and an observer. All write and read at once through
 * small caches, while one after the other is cut off, reopened or replaced. The seed fixes the choices, but not the
 * timing. In a second storm, each of three members has a process, and one after the other is killed.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { ReplicatorOptions } from '../../../../index.ts'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { Random } from '../../../support/check/random.ts'
import { bundle } from '../../../support/cluster/compile.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { cluster, defer, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { ACCOUNTS, ALL, Callers, GROUPS, Storm } from './storm-callers.ts'
import type { StormOrder, StormReport, StormSetup } from './storm-process.ts'

const timeout = 300_000
const logger = { debug () {}, info () {}, warn () {}, error () {} }
const FAULTS = ['cut', 'reopen', 'restart'] as const
/** The checks between two faults. */
const CHECKS = 3000
/** The checks of each member between two kills. */
const CHECKS_PER_KILL = 150

const OPTIONS: Record<string, ReplicatorOptions> = { c: { reads: 'local' }, d: { role: 'observer', minConsensus: undefined } }

for (const seed of searchSeeds(3, 3)) {
  test(`read cache: a storm of reads, writes and faults, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const cacheBytes = random.pick([2 ** 13, 2 ** 15, 2 ** 18])
    const { a, b, c, board, start } = await cluster(t, {
      store: 'disk', minConsensus: 1, failureTimeoutMs: 1000, writeTimeoutMs: 2000, readTimeoutMs: 2000, logBytesMax: 2 ** 16, cacheBytes, logger
    })
    await c.db.close()
    const nodes = [a, b, start('c', OPTIONS['c']), start('d', OPTIONS['d'])]
    const retry = (call: () => Promise<unknown>) => eventually(() => call().then(() => true, () => false))
    const storm = new Storm()
    const callers = nodes.map((node, i) => new Callers(storm, new Random(1000 * seed + i), node, i))
    await retry(() => a.db.batch(ACCOUNTS.map(key => ({ type: 'put', key, value: '100' }))))
    for (const { rows } of callers) await retry(() => rows.ready())
    for (const { replicator } of nodes) await retry(() => replicator.sync())

    /** The others lose the node without a word. Its successor has an empty cache, and is read while it catches up. */
    const restart = async (i: number) => {
      const { db, name, port } = nodes[i]!
      board.unplug(port)
      await Promise.all([callers[i]!.stop(), db.close(), delay(1500)])
      nodes[i] = start(name, OPTIONS[name])
      board.plug(port)
      callers[i] = new Callers(storm, new Random(random.integer(1, 1e9)), nodes[i], i)
      callers[i].start()
      await retry(() => nodes[i]!.replicator.sync())
    }
    for (const each of callers) each.start()
    const pass = async () => {
      const checks = storm.checks + CHECKS
      await eventually(() => storm.checks > checks || storm.faults.length > 0)
    }
    try {
      for (const fault of random.sample(FAULTS, FAULTS.length)) {
        await pass()
        const i = random.integer(0, nodes.length - 1)
        if (fault === 'restart') {
          await restart(i)
          continue
        }
        const { db, port } = nodes[i]!
        const isCut = fault === 'cut'
        if (isCut) board.unplug(port)
        else await db.close()
        await delay(isCut ? 1500 : 200)
        if (isCut) board.plug(port)
        else await db.open()
      }
      await pass()
    } finally {
      await Promise.all(callers.map(each => each.stop()))
    }
    t.deepEqual(storm.faults.slice(0, 3), [], `${storm.checks} checks`)
    t.ok(nodes.every(({ replicator }) => replicator.stats().cache!.hits > 0), 'each node had hits')

    // The last TTLs end.
    await delay(1000)
    for (const [i, { db, replicator, directory }] of nodes.entries()) {
      await retry(() => replicator.sync())
      for (const group of GROUPS) {
        const stored = await replicator.transaction(tx => callers[i]!.page(group, { tx }))
        t.deepEqual(await callers[i]!.page(group), stored, 'at rest, a page equals that of a transaction')
      }
      await callers[i]!.checkAtRest()
      t.deepEqual(storm.faults.slice(0, 3), [], 'at rest, all lists are right')
      const values = await db.getMany(ALL)
      await db.close()
      const plain = new ClassicLevel(directory!)
      t.deepEqual(values, await plain.getMany(ALL), 'at rest, each value equals that of a plain LevelDB')
      await plain.close()
      await db.open()
      await retry(() => db.put('rejoined', ''))
    }
  })
}

for (const seed of searchSeeds(2, 2)) {
  test(`read cache: a storm of reads, writes and kills, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const program = join(bundle({ storm: 'test/unit/replicator/read-cache/storm-process.ts' }), 'storm.js')
    const [folder, ports] = [await tempDirectory(t), await freePorts(3)]
    const cacheBytes = random.pick([2 ** 15, 2 ** 18])
    const faults: string[] = []
    let starts = 0

    function start (index: number) {
      const setup: StormSetup = { folder, ports, index, cacheBytes, seed: 1000 * seed + starts, start: starts++ }
      const child = fork(program, [JSON.stringify(setup)], { execArgv: [] })
      const exit = once(child, 'exit')
      const member = {
        report: { checks: 0, hits: 0, phase: 'starting' } as Omit<StormReport, 'faults' | 'acknowledged'>,
        // An order may meet a process that has just been killed.
        send: (order: StormOrder) => child.send(order, () => {}),
        kill: () => Promise.all([exit, child.kill('SIGKILL')])
      }
      child.on('message', (report: StormReport) => {
        member.report = report
        faults.push(...report.faults)
        for (const other of members) other.send({ type: 'acknowledge', owner: index, count: report.acknowledged })
      })
      child.on('exit', (code, signal) => { if (signal !== 'SIGKILL') faults.push(`member ${index} has ended with ${code ?? signal}`) })
      defer(t, member.kill)
      return member
    }

    const members = [0, 1, 2].map(start)
    const until = (condition: (member: ReturnType<typeof start>, i: number) => boolean) =>
      eventually(() => faults.length > 0 || members.every(condition), timeout)
    const pass = () => {
      const before = members.map(({ report }) => report.checks)
      return until(({ report }, i) => report.checks > before[i]! + CHECKS_PER_KILL)
    }
    for (const index of random.sample([0, 1, 2], 3)) {
      await pass()
      await members[index]!.kill()
      // The others either wait for it, or continue without it.
      await delay(random.pick([0, 1500]))
      members[index] = start(index)
    }
    await pass()
    for (const [type, phase] of [['stop', 'stopped'], ['check', 'checked']] as const) {
      for (const member of members) member.send({ type })
      await until(({ report }) => report.phase === phase)
    }
    t.deepEqual(faults.slice(0, 3), [], 'all reads are right, also at rest')
    t.ok(members.every(({ report }) => report.hits > 0), 'each member had hits')
  })
}
