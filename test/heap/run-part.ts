import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { temporaryFolder } from '../support/folders.ts'
import { all, groupsOf } from './model.ts'
import type { Feature, Setup, Step } from './part.ts'
import { NODE_INDEXES, NODES } from './part.ts'
import { Processes } from './processes.ts'

/** Ends a step that hangs. On two busy CPUs, the longest takes half of this. */
const STEP_MS = 1_800_000
const LAST = NODES - 1

/** The databases that earlier parts have begun with, by their shape and first key. */
const seeded = new Map<string, string>()

/** Runs the steps, and after each one kills all nodes, starts them again, and compares the data. Rejects at the first fault. */
export async function runPart (programs: string, setup: Setup, { seed, entries, residentMbMax = Infinity, steps }: Feature): Promise<void> {
  if (seed !== undefined) await seedNodes(setup, seed)
  if (entries !== undefined) await fillNodes(setup, entries(setup.shape))
  const processes = new Processes(programs, setup)
  const timer = setTimeout(() => { processes.fail(new Error(`no end after ${STEP_MS / 60_000} minutes`)) }, STEP_MS)
  try {
    await processes.startNodes(NODE_INDEXES)
    for (const [index, step] of steps(setup.shape).entries()) {
      timer.refresh()
      await runStep(processes, setup, step, index)
      if (processes.residentMb > residentMbMax) throw new Error(`${step.name}: a node had more than ${residentMbMax} MB`)
    }
  } finally {
    clearTimeout(timer)
    await processes.close()
  }
}

/** Founders that have the same data copy nothing. */
async function seedNodes ({ folder, shape }: Setup, seed: NonNullable<Feature['seed']>): Promise<void> {
  const name = `${shape.name} ${seed(shape, 0).key}`
  if (!seeded.has(name)) {
    const db = new ClassicLevel(temporaryFolder('heap-seed-'))
    for (const group of groupsOf(shape, all)) await db.batch(group.map(i => ({ type: 'put', ...seed(shape, i) })))
    await db.close()
    seeded.set(name, db.location)
  }
  for (const index of NODE_INDEXES) cpSync(seeded.get(name)!, join(folder, `node${index}`), { recursive: true })
}

async function fillNodes ({ folder }: Setup, entries: AsyncIterable<{ key: string, value: string }>): Promise<void> {
  const db = new ClassicLevel(join(folder, 'node0'))
  for await (const { key, value } of entries) await db.put(key, value)
  await db.close()
  for (const index of NODE_INDEXES.slice(1)) cpSync(db.location, join(folder, `node${index}`), { recursive: true })
}

async function runStep (processes: Processes, { folder }: Setup, { name, lastNode }: Step, index: number): Promise<void> {
  const seconds: string[] = []
  const phase = async (label: string, run: () => Promise<void>): Promise<void> => {
    const began = performance.now()
    await run().catch((error: Error) => { throw new Error(`${name}, ${label}: ${error.message}`) })
    seconds.push(`${label} ${Math.round((performance.now() - began) / 1000)} s`)
  }
  processes.residentMb = 0
  await phase('step', async () => {
    if (lastNode !== undefined) await processes.killNodes([LAST])
    if (lastNode === 'emptied') {
      rmSync(join(folder, `node${LAST}`), { recursive: true })
      await processes.startNodes([LAST])
    }
    await processes.runClient(index % LAST, index)
  })
  await phase('restart', async () => {
    await processes.killNodes(NODE_INDEXES)
    await processes.startNodes(NODE_INDEXES)
  })
  // The data are read from another node than the step has used.
  await phase('comparison', () => processes.compareOn(lastNode === undefined ? index % LAST + 1 : LAST, index))
  console.log(`  ${name}: ${seconds.join(', ')}; a node had up to ${processes.residentMb} MB`)
}
