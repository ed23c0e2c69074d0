/** Runs the steps of one function on a `tx`, and records what they see. */
import type { Step } from './transaction-programs.ts'
import { HOUR } from './transaction-programs.ts'

/** What the text of a step can use, besides `i`, `kept` and the helpers of this file. */
export interface Scope {
  readonly tx: any
  /** The options that name the sublevel `data`, and the database itself. */
  readonly data: object
  readonly root: object
  /** Names that sublevel by a new object, which is still opening. */
  readonly opening: () => object
  readonly rows: any
  /** The same table, with a schema that has gained a default. */
  readonly newerRows: any
  /** A table without key fields. */
  readonly notes: any
  readonly jobs: any
  readonly reject: (reason: string) => never
}

/** Each side of a mutator has its own error for `reject('no')`. */
export const codeOf = (error: any): string => error?.message === 'no' ? 'REJECTED' : error?.code ?? error?.name

/** The id that a queue generates has the time and a random part. */
export function withoutKey<Job extends { id: string }> (job: Job): Job {
  return /^(job|dead)\d+$/.test(job.id) ? job : { ...job, id: 'generated' }
}

export const hours = (ms: number | null): number | null => ms === null ? null : Math.round(ms / HOUR)

/** `nextv()` may give fewer items than it is asked for. */
async function take (iterator: any, count: number): Promise<unknown[]> {
  const items: unknown[] = []
  for (let more; items.length < count && (more = await iterator.nextv(count - items.length)).length > 0;) items.push(...more)
  return items
}

async function collect (iterable: AsyncIterable<unknown>, count: number): Promise<unknown[]> {
  const items: unknown[] = []
  for await (const item of iterable) if (items.push(item) === count) break
  return items
}

const helpers = { withoutKey, hours, take, collect }
const compiled = new WeakMap<Step, (scope: object, i: number) => unknown>()

/** Fills `seen` with the results of each step's calls. That of a step which nobody awaits stays empty. */
export async function runSteps (steps: readonly Step[], given: Scope, seen: unknown[]): Promise<void> {
  const scope = { ...given, ...helpers, kept: {} }
  const pending: Array<Promise<unknown>> = []
  for (const [index, step] of steps.entries()) {
    // eslint-disable-next-line no-new-func
    const call = compiled.get(step) ?? new Function(`{ ${Object.keys(scope).join(', ')} }`, 'i', `return ${step.code}`) as any
    compiled.set(step, call)
    if (step.isUnordered) await Promise.all(pending)
    const settled = Promise.allSettled(Array.from({ length: step.calls }, async (_, i) => call(scope, i)))
    if (step.wait === 'never') continue
    const recorded = settled.then(results => {
      seen[index] = results.map(result => result.status === 'fulfilled' ? result.value : { error: codeOf(result.reason) })
      return results.find(result => result.status === 'rejected')
    })
    pending.push(recorded)
    const failure = step.wait === 'now' ? await recorded : undefined
    if (failure === undefined || step.isCaught) continue
    await Promise.all(pending)
    throw failure.reason
  }
  await Promise.all(pending)
}
