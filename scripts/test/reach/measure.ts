/** Runs test files under V8's coverage, and keeps one record for each, so that a measurement can be resumed. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Job } from '../jobs.ts'
import type { JobResult } from '../run-job.ts'
import { runJob } from '../run-job.ts'
import { groupOf, isScaled, nameOf } from '../tiers.ts'
import type { Library } from './functions.ts'
import type { Position } from './recorder.ts'
import { positionsPath } from './recorder.ts'

/** What one run of one file has reached. */
export interface Reach {
  passed: boolean
  cpuSeconds: number
  functions: string[]
}

type Scale = Pick<Job, 'tier' | 'narrowed'>

export function folderOf (library: Library): string {
  return `.tmp/reach/${library.hash}`
}

/** A file that runs alike in every tier has one record. In these two groups, `--ci` leaves out the older releases. */
function recordPath (library: Library, file: string, { tier, narrowed }: Scale): string {
  const isReduced = isScaled(file) || (tier === 'ci' && ['cluster', 'released'].includes(groupOf(file)))
  const scale = narrowed?.includes(file) === true ? 'narrowed' : isReduced ? tier : 'all'
  return `${folderOf(library)}/${scale}/${nameOf(file).replaceAll('/', '+')}.json`
}

export function readReach (library: Library, file: string, scale: Scale): Reach | undefined {
  const path = recordPath(library, file, scale)
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) as Reach : undefined
}

/** Records each file of the job that runs to its end. */
export async function measure (library: Library, job: Job): Promise<JobResult> {
  mkdirSync(folderOf(library), { recursive: true })
  const scratch = resolve(mkdtempSync(join(folderOf(library), 'job-')))
  try {
    const result = await runJob({ ...job, reachFolder: scratch })
    const { times, failures } = result
    for (const { file, cpuSeconds } of times.filter(({ file }) => existsSync(positionsPath(scratch, file)))) {
      const positions = JSON.parse(readFileSync(positionsPath(scratch, file), 'utf8')) as Position[]
      const functions = [...new Set(positions.flatMap(position => library.functionAt(position) ?? []))]
      const reach: Reach = { passed: !failures.some(failure => failure.includes(file)), cpuSeconds, functions }
      const path = recordPath(library, file, job)
      mkdirSync(join(path, '..'), { recursive: true })
      writeFileSync(join(scratch, 'record'), JSON.stringify(reach))
      renameSync(join(scratch, 'record'), path)
    }
    return result
  } finally {
    rmSync(scratch, { recursive: true })
  }
}
