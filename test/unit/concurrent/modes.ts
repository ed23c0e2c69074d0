/** The ways to run the two or three calls of a case: concurrently, and in turn. */
import type { Call } from './calls.ts'
import { inTransaction } from './calls.ts'
import type { PlaceName, Scene } from './scene.ts'

export interface PlannedCall {
  readonly call: Call
  readonly place: PlaceName
  /** The calls of a case with the same number use the same key names. */
  readonly keys: number
  /** The data before the call. */
  readonly state: 'absent' | 'permanent' | 'expiring'
  /** How many microtasks later it begins. */
  readonly delay: number
}

export interface Step extends PlannedCall {
  readonly id: string
  /** The key on which the transactions of its case contend. */
  readonly counter: string
  result?: unknown
  /** The error code of its transaction. */
  failure?: string | undefined
  /** The value of the counter that its transaction has read. */
  turn?: number
}

export interface Mode {
  readonly needsTx: boolean
  /** Whether the calls of a case are in one transaction, and so in one place. */
  readonly isOneTx?: boolean
  concurrently (scene: Scene, cases: Step[][]): Promise<unknown>
  inTurn (scene: Scene, steps: Step[]): Promise<unknown>
}

type RunStep = (scene: Scene, step: Step) => Promise<void>

const codeOf = (error: any): string => error.code ?? `without a code: ${String(error)}`

async function perform (scene: Scene, step: Step, tx?: unknown): Promise<void> {
  const at = scene.at(step.place)
  for (let i = 0; i < step.delay; i++) await Promise.resolve()
  try {
    step.result = await step.call.run(tx === undefined ? at : inTransaction(at, tx), step.id, tx)
  } catch (error) {
    step.result = codeOf(error)
  }
}

const performAll = (scene: Scene, steps: Step[], tx: unknown): Promise<unknown> => Promise.all(steps.map(step => perform(scene, step, tx)))

async function transact (scene: Scene, steps: Step[], fn = (tx: any) => performAll(scene, steps, tx)): Promise<void> {
  const failure = await scene.at(steps[0]!.place).owner.transaction(fn).then(() => undefined, codeOf)
  for (const step of steps) step.failure = failure
}

const ownTransaction: RunStep = (scene, step) => step.call.takesTx ? transact(scene, [step]) : perform(scene, step)

/** `hold` delays the end of the first attempt. */
function counting (scene: Scene, step: Step, hold?: () => Promise<void>): Promise<void> {
  return transact(scene, [step], async tx => {
    step.turn = Number(await tx.get(step.counter) ?? 0)
    tx.put(step.counter, String(step.turn + 1))
    await perform(scene, step, tx)
    if (tx.attempt === 1) await hold?.()
  })
}

/** Makes all first attempts conflict, so that the retries read each other's writes, and share a commit. */
async function retried (scene: Scene, steps: Step[]): Promise<void> {
  const { place, counter } = steps[0]!
  const { arrive, full } = barrier(steps.length + 1)
  const changed = full.then(() => scene.at(place).db.del(counter))
  const hold = (): Promise<void> => arrive().then(() => changed)
  // The others queue on the member behind this slow retry, which changes nothing.
  const blocker = scene.at('member').owner.transaction(async (tx: any) => {
    const value = await tx.get(counter)
    await (value === undefined ? tx.del(counter) : tx.put(counter, value))
    await (tx.attempt === 1 ? hold() : scene.sleep(25))
  })
  await Promise.all([blocker, ...steps.map(step => counting(scene, step, hold))])
}

function barrier (count: number): { arrive: () => Promise<void>, full: Promise<void> } {
  let open: () => void
  const full = new Promise<void>(resolve => { open = resolve })
  const arrive = (): Promise<void> => {
    if (--count === 0) open()
    return full
  }
  return { arrive, full }
}

/** Runs each list in the result function of a job. All handlers return together. */
async function asJobs (scene: Scene, lists: Step[][]): Promise<void> {
  const { arrive, full } = barrier(lists.length)
  await Promise.all([...new Set(lists.flat().map(({ place }) => place))].map(async place => {
    const { runner } = scene.at(place)
    const worker = runner.work(async ({ payload }: { payload: number | null }) => {
      if (payload === null) return (tx: any) => tx.put('small result', '')
      await arrive()
      return (tx: unknown) => performAll(scene, lists[payload]!, tx)
    }, {
      concurrency: lists.length,
      onError (error: unknown, job?: { payload: number }) {
        for (const step of lists[job?.payload ?? -1] ?? lists.flat()) step.failure = codeOf(error)
      }
    })
    // A worker shares commits only after a first small result.
    const { id } = await runner.add(null, { id: 'first' })
    while (await runner.get(id) !== undefined) await scene.sleep(20)
    await Promise.all(lists.map((steps, i) => steps[0]!.place === place && runner.add(i)))
    await full
    await worker.close()
  }))
}

function separately (run: RunStep, needsTx: boolean): Mode {
  return {
    needsTx,
    concurrently: (scene, cases) => Promise.all(cases.flat().map(step => run(scene, step))),
    async inTurn (scene, steps) {
      for (const step of steps) {
        if (step.place === 'observer') await scene.at(step.place).owner.sync()
        await run(scene, step)
      }
    }
  }
}

const oneTransaction: Mode = {
  needsTx: true,
  isOneTx: true,
  concurrently: (scene, cases) => Promise.all(cases.map(steps => transact(scene, steps))),
  inTurn: (scene, steps) => transact(scene, steps, async tx => { for (const step of steps) await perform(scene, step, tx) })
}

export const modes = {
  outside: separately(perform, false),
  'one transaction': oneTransaction,
  transactions: separately(ownTransaction, false),
  contended: separately(counting, true),
  retried: { ...separately(counting, true), concurrently: (scene, cases) => Promise.all(cases.map(steps => retried(scene, steps))) },
  'one job': { ...oneTransaction, concurrently: asJobs },
  jobs: { ...separately(ownTransaction, true), concurrently: (scene, cases) => asJobs(scene, cases.flat().map(step => [step])) }
} satisfies Record<string, Mode>
