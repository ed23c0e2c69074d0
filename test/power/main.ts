/** `npm run power`: cuts the power of a Linux guest. See "Power cuts" in test/README.md. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Random } from '../support/check/random.ts'
import { root } from '../support/folders.ts'
import { releasedSource } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'
import { oneSeed } from '../support/seeds.ts'
import type { Job } from './jobs.ts'
import { DEFAULT_JOBS, parseJob } from './jobs.ts'
import { boot } from './machine.ts'
import type { Heads } from './model.ts'
import { failureOf, summaryOf } from './outcomes.ts'
import { buildPayload, imageOf } from './payload.ts'
import { backupOf } from './restores.ts'
import type { Context } from './run-job.ts'
import { runJob } from './run-job.ts'
import { buildSystem } from './system.ts'

const USAGE = 'Usage: npm run power -- [--release VERSION] [--keep] [FILESYSTEM:SCENARIO:CUTS…]'

async function main (): Promise<number> {
  const { values: { release, keep, help }, positionals } = parseArgs({
    options: { release: { type: 'string' }, keep: { type: 'boolean' }, help: { type: 'boolean' } },
    allowPositionals: true
  })
  if (help === true) {
    console.log(`${USAGE}\nThe default jobs: ${DEFAULT_JOBS.join(' ')}`)
    return 0
  }
  const jobs = (positionals.length > 0 ? positionals : DEFAULT_JOBS).map(parseJob)
  const source = release === undefined ? root : releasedSource(releaseNamed(release))
  if (spawnSync(process.execPath, [join(root, 'scripts/programs/install-qemu.js')], { stdio: 'inherit' }).status !== 0) return 2

  const context = await prepare(jobs, source)
  let failed = 0
  for (const job of jobs) if (!await passes(job, context)) failed++
  await context.machine.stop()
  if (failed > 0 || keep === true) console.log(`The logs, and the files of each fault, are in ${context.logs}`)
  else rmSync(context.logs, { recursive: true })
  console.log(`${jobs.length - failed} passed, ${failed} failed`)
  return failed > 0 ? 1 : 0
}

async function prepare (jobs: readonly Job[], source: string): Promise<Context> {
  const random = new Random(oneSeed())
  const system = buildSystem()
  // The path of a Unix socket must be short, so this is not in the repository.
  const scratch = mkdtempSync(join(tmpdir(), 'quorum-level-power-'))
  process.once('exit', () => { rmSync(scratch, { recursive: true, force: true, maxRetries: 3 }) })
  const payload = join(scratch, 'payload')
  const { judge, makeBackup, makeExisting } = await buildPayload(source, payload)
  const prepared = new Map<string, Heads>()
  for (const job of jobs) {
    const { name, scenario } = job
    if (prepared.has(name)) continue
    if (scenario.restore !== undefined) prepared.set(name, await makeBackup(scenario, backupOf(job, payload)))
    if (scenario.existingBatches !== undefined) prepared.set(name, await makeExisting(scenario, join(payload, `existing-${name}`)))
  }
  const logs = mkdtempSync(join(root, '.tmp', 'power-run-'))
  console.log(`Starting the guest, with Node.js ${process.versions.node} and SEEDS=${random.seed}.`)
  const machine = await boot(system, imageOf(payload), scratch, logs)
  return { machine, random, judge, prepared, payload, scratch, logs }
}

async function passes (job: Job, context: Context): Promise<boolean> {
  const [name, began] = [`${job.fileSystem}:${job.name}`, Date.now()]
  const failure = await context.machine.disks.temporarily(() => runJob(job, context)).then(outcomes => {
    console.log(`${name}: ${summaryOf(outcomes)}, ${Math.round((Date.now() - began) / 1000)} s`)
    return failureOf(job.scenario, outcomes)
  }, (error: Error) => error.message)
  if (failure !== null) console.log(`not ok ${name}: ${failure}`)
  return failure === null
}

// On Debian, only root has the tools for file systems in its PATH.
process.env.PATH += ':/usr/sbin:/sbin'
// The listeners of 'exit' end the guest, and remove its files.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(2))
process.exit(await main().catch(({ message, stdout = '' }: Error & { stdout?: string }) => {
  console.error(`${message}\n${stdout.slice(-2000)}`.trim())
  return 2
}))
