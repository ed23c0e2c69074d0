import type { Mutant } from './index.ts'

const inQueue = (name: string, file: string, find: string, replace: string): Mutant =>
  ({ name: `queue: ${name}`, file: `lib/add-ons/queue/${file}.ts`, find, replace, test: 'test/sim/queues.test.ts', slow: true })

const inRepeats = (...mutant: Parameters<typeof inQueue>): Mutant =>
  ({ ...inQueue(...mutant), test: 'test/unit/add-ons/queue/repeats.test.ts' })

export const queueMutants: readonly Mutant[] = [
  inQueue('the second job of a group does not wait', 'moves', 'sequence === undefined || sequence === 0', 'sequence === undefined || sequence <= 1'),
  inQueue('a successor is forgotten', 'moves', '  draft.put(storage.successorKey(id), place)\n', ''),
  inQueue('a crash counts against all jobs of the worker', 'leases', 'afterCrash(job, wasAlone, policy)', 'afterCrash(job, true, policy)'),
  inQueue('a death by a crash skips onDead', 'worker', 'this.#die(attempt, this.#endingOf.death(', 'this.#end(attempt, this.#endingOf.death('),
  inQueue('claims do not count for the rate', 'claims', 'window?.record(claims.length)', 'window?.record(0)'),
  inQueue('the lowest priority is first', 'lanes', '(a, b) => b - a', '(a, b) => a - b'),
  inRepeats('a revival uncovers a death that 0.7.0 has stored', 'deaths', 'if (previous !== undefined) draft.put(', 'if (previous === null) draft.put('),
  inRepeats('a last attempt runs beside other suspects', 'job', ' || job.attempts >= attempts)', ')')
]
