import { spawn, spawnSync } from 'node:child_process'
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { beginRun } from '../../test/support/folders.ts'
import { olderReleases } from '../../test/support/left-out.ts'
import { shortRunFlags } from '../../test/support/node-flags.ts'
import type { Recorded } from './ci-selection.ts'
import { recordedOf } from './ci-selection.ts'
import { compileJob } from './compile-job.ts'
import { engineOf, isolation } from './engines.ts'
import type { Job } from './jobs.ts'
import type { FileTime } from './read-tap.ts'
import { readTap, skippedIn } from './read-tap.ts'
import type { Tier } from './select.ts'
import { withSourcePositions } from './source-positions.ts'
import { takeTurn } from './take-turn.ts'

export interface JobResult {
  passed: number
  failed: number
  seconds: number
  times: FileTime[]
  /** What to print, each in full. */
  failures: string[]
  skipped: string[]
}

/** A last resort against a hanging process, also on a busy machine: tests have time-outs of their own. */
const timeoutMinutesFor = (usualSeconds: number): number => Math.max(30, Math.round(6 * usualSeconds / 60))

/** Windows has no process groups: `taskkill` finds what a process has started, as long as that process lives. */
export const hasGroups: boolean = process.platform !== 'win32'
/** The process groups of the jobs. No signal from the terminal reaches them, so they are killed with this process. */
export const running: Set<number | undefined> = new Set()
process.on('exit', () => { running.forEach(killGroup) })
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))

/** For `sharedFolder()` of the tests. */
const thisRun = beginRun()
// esbuild, the compiler of TypeScript and Kubernetes are written in Go, and by default collect garbage far too often.
process.env.GOGC ??= '300'

export const jobFlags: readonly string[] = [...shortRunFlags, '--min-semi-space-size=16']

export function environmentOf (tier: Tier): NodeJS.ProcessEnv {
  const env: NodeJS.ProcessEnv = { ...process.env, NODE_TAPE_NO_ONLY_TEST: 'true', TEST_TIER: tier, TEST_RUN: thisRun }
  if (tier === 'ci') env.TEST_LEAVE_OUT = olderReleases.join()
  // With it, each process parses all certificates at its start, which takes longer than the rest of that start.
  // Only npm gets it back, through `npmEnvironment()`.
  env.TEST_EXTRA_CA_CERTS ??= env.NODE_EXTRA_CA_CERTS
  delete env.NODE_EXTRA_CA_CERTS
  return env
}

export async function runJob (job: Job, timeoutMinutes: number = timeoutMinutesFor(job.seconds)): Promise<JobResult> {
  const endTurn = await takeTurn(job.name)
  const started = performance.now()
  const run = await runTape(job, timeoutMinutes).finally(endTurn)
  const tap = readTap(run.stdout)

  // A process that ends badly may have reported nothing wrong: it counts as one failure more.
  const faults = [...tap.faults]
  if (tap.times.length < job.files.length) faults.push(`did not finish ${job.files.slice(tap.times.length).join(', ')}`)
  if (run.fault !== null && (tap.failed === 0 || run.timedOut)) faults.push(run.fault)
  if (faults.length > 0) faults.push(run.stderr || '(nothing on stderr)')

  return {
    passed: tap.passed,
    failed: tap.failed + (faults.length > 0 ? 1 : 0),
    seconds: (performance.now() - started) / 1000,
    times: tap.times,
    skipped: skippedIn(run.stdout),
    failures: faults.length > 0 ? [...tap.failures, `not ok ${job.name}: ${faults.join('\n')}`] : tap.failures
  }
}

interface Run {
  stdout: string
  stderr: string
  timedOut: boolean
  fault: string | null
}

/** The value of `TEST_RECORDED`, which makes `--ci` run what catches the planted bugs. */
export function recordedIn ({ files, narrowed = [] }: Job): string {
  const entryOf = (file: string): Recorded => ({ ...recordedOf(file), ...!narrowed.includes(file) && { titles: undefined } })
  return JSON.stringify(Object.fromEntries(files.map(file => [file, entryOf(file)])))
}

async function runTape (job: Job, timeoutMinutes: number): Promise<Run> {
  const { files, tier, reachFolder, seeds = process.env.SEEDS } = job
  const recorded = tier === 'ci' && seeds === undefined ? recordedIn(job) : undefined
  const [engine] = files.map(engineOf)
  const wrapper = engine === undefined ? [] : isolation(files)
  const { args, remove } = await compileJob(files)
  const env = { ...environmentOf(tier), TEST_ENGINE: engine, TEST_REACH: reachFolder, TEST_RECORDED: recorded, SEEDS: seeds }
  // Into a file: through a pipe, each of tens of thousands of lines would wake this process.
  const folder = mkdtempSync(join(tmpdir(), 'quorum-level-tap-'))
  const report = join(folder, 'tap')
  const stdout = openSync(report, 'a')
  const [command = '', ...words] = [...wrapper, process.execPath, ...jobFlags, ...args]
  // In a process group of its own, so that a time-out ends what the tests have started, too.
  const child = spawn(command, words, { env, stdio: ['ignore', stdout, 'pipe'], detached: hasGroups })
  const kill = () => { killGroup(child.pid) }
  running.add(child.pid)

  let timedOut = false
  const timer = setTimeout(() => { timedOut = true; kill() }, timeoutMinutes * 60_000)

  try {
    const stderr = text(child.stderr as Readable)
    const [code, signal] = await new Promise<[number | null, string | null]>((resolve, reject) => {
      child.on('error', reject)
      child.on('exit', (code, signal) => { resolve([code, signal]) })
    })
    // What the tests have left running would hold the pipe open.
    if (hasGroups) kill()

    return {
      stdout: withSourcePositions(readFileSync(report, 'utf8')),
      stderr: withSourcePositions(await stderr),
      timedOut,
      fault: timedOut
        ? `killed after ${timeoutMinutes} minutes`
        : code === 0 ? null : `the process ended with ${signal ?? `exit code ${code}`}`
    }
  } finally {
    clearTimeout(timer)
    running.delete(child.pid)
    closeSync(stdout)
    rmSync(folder, { recursive: true })
    remove()
  }
}

export function killGroup (pid: number | undefined): void {
  if (pid === undefined) return
  try {
    if (hasGroups) process.kill(-pid, 'SIGKILL')
    else spawnSync('taskkill', ['/pid', String(pid), '/t', '/f'])
  } catch {
    // It has ended.
  }
}
