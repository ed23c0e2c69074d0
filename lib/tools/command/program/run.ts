/**
 * `quorum-level run`: the node of `serve`, with a supervisor that runs a Level program while it holds the lock.
 *
 * `term.ts` starts the program with the code of `preload/`, which replaces LevelDB's addon by calls over a local socket
 * (`protocol.ts`). `session.ts` orders those calls, and `steps.ts` runs them on the fenced database. `directories.ts`
 * maps paths to sublevels. `adopt.ts` and `export.ts` are the ways in and out. See `spec/run.md`.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Replicator } from '../../../../index.ts'
import type { Term } from '../../../add-ons/lock/index.ts'
import { runActive } from '../../../add-ons/lock/index.ts'
import { programExits } from '../../../add-ons/monitor/program-exits.ts'
import { realEnvironment } from '../../../base/env.ts'
import { sleep } from '../../../base/wait.ts'
import { requireKernel } from '../../../replicator/kernel/kernel.ts'
import { command, durationOf, UsageError } from '../command.ts'
import type { Plan } from '../serve/index.ts'
import { daemonSignal, planOf, reportExit, runNode } from '../serve/index.ts'
import type { NodeLog } from '../serve/logger.ts'
import { options as nodeOptions } from '../serve/options.ts'
import { BYTES, FOUNDER_FILE, LOCK } from './catalog.ts'
import type { Declaration } from './declarations.ts'
import { declarationOptions, Layout, readDeclarations, UNDECLARED } from './declarations.ts'
import { assertUnused, checkDirectories } from './directories.ts'
import { LocalReads } from './local-reads.ts'
import { assertWritable, listDirectories } from './placeholder.ts'
import { runProgram } from './term.ts'

/** The pause before a machine queues again doubles with each exit, unless the program had run for `STABLE_MS`. */
const [PAUSE_MIN_MS, PAUSE_MAX_MS, STABLE_MS] = [1000, 30_000, 60_000]
const POLL_MS = 50

const options = {
  ...declarationOptions,
  'hang-timeout': {
    value: 'TIME', what: "replace a program whose event loop is blocked for this long; 'off' never does (default: 60s)"
  },
  'node-only': { what: 'run the node, but never start the program on this machine' },
  ...nodeOptions,
  port: { value: 'PORT', what: 'the port for members (default: 3100)' },
  cluster: { value: 'ID', what: "the id from 'adopt'; required with peers (default: QUORUM_LEVEL_CLUSTER)" },
  'clients-file': { ...nodeOptions['clients-file'], what: 'admit clients, whose writes are not fenced (default: none)' }
} as const

interface Supervision {
  readonly plan: Plan
  readonly declarations: readonly Declaration[]
  /** Null with `--node-only`. */
  readonly command: readonly string[] | null
  readonly hangSeconds: number
  readonly stop: AbortSignal
}

export const run = command({
  summary: 'Runs a Level program on one machine at a time, with its directories replicated to all.',
  notes: `DIR is the directory of this machine's node. Give every machine the same PEER list, like that of 'serve', and
the same names of directories as at the adoption. Without peers, the node that 'adopt' has made runs alone.

The program must run on Node.js, with classic-level 1 to 3 or leveldown 5 or 6. If it ends, another machine starts
it, and the node keeps running.`,
  words: 'DIR [PEER…]',
  takesProgram: true,
  options,
  examples: [
    [
      'run ./node db1:3100 db2:3100 db3:3100 --cluster ID --level ./data --secret-file secret -- npm start',
      'on three machines'
    ],
    ['run ./node --level-folder ./dbs -- npx pouchdb-server --dir ./dbs', 'a trial on one machine']
  ],
  async run ([directory = '', ...peers], flags, output, program) {
    const stop = daemonSignal()
    const declarations = readDeclarations(flags)
    if (declarations.every(({ kind }) => kind === 'local')) throw new UsageError(UNDECLARED)
    if ((program[0] ?? '') === '' && !flags['node-only']) throw new UsageError("Put the program's command after --")
    const hang = flags['hang-timeout']?.trim() ?? '60s'
    const hangSeconds = hang === 'off' ? Infinity : Math.ceil(durationOf('hang-timeout', hang) as number / 1000)
    const plan = await planOf(directory, peers, { ...flags, port: flags.port ?? '3100' }, false)
    checkNode(plan)
    const layout = await Layout.resolve(declarations, plan.directory)
    for (const { name, path, contents } of await listDirectories(layout)) assertUnused(path, name, contents)
    if (!flags['node-only']) for (const { path } of layout.replicated) await assertWritable(path)
    const supervision = { plan, declarations, command: flags['node-only'] ? null : program, hangSeconds, stop }
    await runNode(plan, output, stop, (replicator, log, ended) =>
      supervise(supervision, replicator, log, ended).catch((error: unknown) => { if (!ended.aborted) throw error }))
    return true
  },
  report: reportExit
})

/** `run` never founds a cluster, so neither an empty machine nor a stale copy can become the data. */
function checkNode ({ directory, isAlone, replicator: { cluster, name } }: Plan): void {
  const has = (name: string): boolean => existsSync(join(directory, name))
  if (!isAlone && cluster === '') throw new UsageError("Give --cluster the id that 'quorum-level adopt' has printed")
  // A copy of the first node is a cluster of one with the right id, so empty machines would join it.
  const founder = has(FOUNDER_FILE) ? readFileSync(join(directory, FOUNDER_FILE), 'utf8') : name
  if (founder !== name) {
    throw new UsageError(
      `${directory} belongs to the node '${founder}', but this one is called '${name}'. If it was copied from ` +
        `another machine, move it away: a new machine starts with an empty one. Otherwise add --name ${founder}`
    )
  }
  if (has('quorum-level') || has('autopilot') || (!isAlone && !has('CURRENT'))) return
  throw new UsageError(
    `${directory} holds no node. First run 'quorum-level adopt' on the machine with the data, or the restored backup`
  )
}

async function supervise (
  { plan, declarations, command, hangSeconds, stop }: Supervision, replicator: Replicator<any>, log: NodeLog,
  ended: AbortSignal
): Promise<void> {
  const layoutNow = (): Promise<Layout> => Layout.resolve(declarations, plan.directory)
  programExits.set(replicator.db, 0)
  if (plan.backup === null) {
    log.write('warn', "A copy of the program's directory is no backup any more: add --archive", { event: 'no-archive' })
  }
  await untilReadyIn(plan.replicator.cluster ?? '', replicator, ended)
  if (command === null) return
  // A standby that could not take over must not look healthy. Each term checks again, so an outage can skip this.
  await layoutNow().then(layout => checkDirectories(replicator.db, layout)).catch((error: Error) => {
    if (error instanceof UsageError) throw error
    if (!ended.aborted) log.failure(error, 'The check of the directories')
  })

  const settings = { command, hangSeconds, store: replicator.db, log, stop }
  let ranMs = 0
  async function runTerm (signal: AbortSignal, term: Term): Promise<string> {
    const began = performance.now()
    const db = term.open(BYTES)
    const reads = new LocalReads(db, requireKernel(replicator))
    const ending = await layoutNow().then(layout => runProgram({ ...settings, layout, signal, db, reads })).then(
      exit => `The program ${exit}`,
      ({ message }: Error) => `The program cannot continue on this machine. ${message}`
    )
    ranMs = performance.now() - began
    if (signal.aborted) log.write('info', ending, { event: 'program-stopped' })
    return ending
  }

  for (let [exits, pauseMs] = [1, 0]; ; exits++) {
    const ending = await runActive(replicator, LOCK, runTerm, { signal: ended })
    programExits.set(replicator.db, exits)
    pauseMs = ranMs >= STABLE_MS ? PAUSE_MIN_MS : Math.min(Math.max(2 * pauseMs, PAUSE_MIN_MS), PAUSE_MAX_MS)
    const message = `${ending}. This machine is a standby again in ${pauseMs / 1000} s`
    log.write('error', message, { event: 'program-ended' }, null)
    await sleep(realEnvironment, pauseMs, ended)
  }
}

/** Unlike `serve`, refuses a node of another cluster: it may hold a stale copy that was adopted by mistake. */
async function untilReadyIn (expected: string, replicator: Replicator<any>, ended: AbortSignal): Promise<void> {
  for (; ; await sleep(realEnvironment, POLL_MS, ended)) {
    const { cluster, status } = replicator.stats()
    if (cluster !== '' && expected !== '' && cluster !== expected.toLowerCase()) {
      throw new UsageError(
        `This node is in the cluster ${cluster}, but --cluster says ${expected}. If that id is right, move the ` +
          "node's directory away, so that this machine joins. After a restore or a recovery, give all the new id"
      )
    }
    if (status === 'ready') return
  }
}
