import type { Mutant } from './index.ts'

const inQueue = (name: string, file: string, find: string, replace: string): Mutant =>
  ({ name: `queue: ${name}`, file: `lib/add-ons/queue/${file}.ts`, find, replace, test: 'test/sim/queues.test.ts' })

const inRepeats = (...mutant: Parameters<typeof inQueue>): Mutant =>
  ({ ...inQueue(...mutant), test: 'test/unit/add-ons/queue/repeats.test.ts' })

const inModel = (...mutant: Parameters<typeof inQueue>): Mutant => ({ ...inQueue(...mutant), test: 'test/sim/queue-model.test.ts' })

const inProgress = (...mutant: Parameters<typeof inQueue>): Mutant =>
  ({ ...inQueue(...mutant), test: 'test/sim/queue-progress.test.ts' })

const inResults = (name: string, file: string, find: string, replace: string): Mutant =>
  ({ ...inQueue(`shared results: ${name}`, file, find, replace), test: 'test/sim/queue-results.test.ts' })

export const queueMutants: readonly Mutant[] = [
  inQueue('the second job of a group does not wait', 'moves', 'sequence === undefined || sequence === 0', 'sequence === undefined || sequence <= 1'),
  inQueue('a successor is forgotten', 'moves', '  draft.put(storage.successorKey(id), place)\n', ''),
  inQueue('a crash counts against all jobs of the worker', 'leases', 'afterCrash(job, wasAlone, policy)', 'afterCrash(job, true, policy)'),
  inQueue('a death by a crash skips onDead', 'worker/worker', 'this.#die(attempt, this.#endingOf.death(', 'this.#end(attempt, this.#endingOf.death('),
  inQueue('claims do not count for the rate', 'worker/claims', 'window.record(result.claims.length)', 'window.record(0)'),
  inQueue('the lowest priority is first', 'worker/bands', '(a, b) => b - a', '(a, b) => a - b'),
  inRepeats('a revival uncovers a death that 0.7.0 has stored', 'dead-letters', 'if (previous !== undefined) draft.put(', 'if (previous === null) draft.put('),
  inRepeats('a last attempt runs beside other suspects', 'job', ' || job.attempts >= attempts)', ')'),
  inModel('a replacement loses the place of the retry', 'moves', 'return await takeOver(draft, job, successor.job,', 'return await takeOver(draft, { ...job, sequence: successor.job.sequence }, successor.job,'),
  inModel('an awaited job loses its lateness', 'endings', ' && !holdsId(job)', ''),
  inModel('a group is late only from when its job is the first', 'moves', 'Math.max(own, latenessAt(dueKey).since ?? 0)', 'Infinity'),
  inModel('an id that keeps failing and being replaced is never late', 'moves', 'isFailing || old.attempts > 0', 'false'),
  inModel('a success leaves a death as the last fate', 'endings', 'job.hasDeaths === true', 'false'),
  inModel('a running job does not hold its generated id', 'lookup', 'await findAmongRunning(draft, id, keys) !== undefined', 'false'),
  inModel('a dying job keeps a new one out', 'moves', 'return holder !== undefined && isDying(holder.job)', 'return false'),
  inProgress('progress: a second success leaves a death as the last fate', 'dead-letters', ' && outlived.hasDiedSince !== true) return', ') return'),
  inProgress('progress: the window of a rate is halved', 'worker/rate', 'time + rate.perMs > now', 'time + rate.perMs / 2 > now'),
  inProgress('progress: a backoff never grows', 'endings', 'backoffMs * 2 ** Math.min(failures - 1, 50)', 'backoffMs'),
  inProgress('progress: a job behind the holder of its id is never late', 'inspect', 'hasSuccessors || !hasAllOthers', 'false'),
  inProgress('progress: a worker always gives up on its jobs after ten leases', 'worker/suspect-isolator', '2 * suspect.longestMs', '0'),
  inProgress('progress: a suspect always gives up on other queues after ten leases', 'worker/suspect-isolator', 'isolationLeases(suspect.crashes)', 'isolationLeases()'),
  inProgress('progress: counts() reads all jobs that wait for their id', 'inspect', 'SUCCESSORS_MAX = 16', 'SUCCESSORS_MAX = 1000'),
  inProgress('progress: an endless suspect keeps its lock', 'worker/colocated-workers', '!member.#host.hasOnlyLongSuspects()', 'true'),
  inResults('a run commits without its claim', 'worker/recorded-run', "if (areHeld[i] !== true) return 'lost'", ''),
  inResults('changed values are overlooked', 'worker/recorded-run', '!areSame(observed, now) || ', ''),
  inResults('a changed TTL is overlooked', 'worker/recorded-run', '...deadlines[i] ?? [], ', ''),
  inResults('a changed range is overlooked', 'worker/recorded-run', ', ...entries[i]])', '])'),
  inResults('the writes of a neighbour are overlooked', 'worker/recorded-run', ' || [...run.#reads.keys.values()].some(isWritten)', ''),
  inResults('two writes of a key are merged', 'worker/recorded-run', "isWritten(key))) return 'apart'", "false)) return 'apart'"),
  inResults('a batch queues for the key of one job', 'worker/claims', '[ONCE]: runs.length > 0', '[ONCE]: false'),
  inResults('a swallowed error of a write is lost', 'worker/recorded-run', 'if (finishing !== null) await finishing', 'finishing?.catch(() => {})'),
  inResults('a function that hangs keeps its signal', 'worker/recorded-run', ').abort(error)', ')'),
  inResults('finished runs wait for a slow one', 'worker/run-group', 'if (this.#running > 0) this.#releaseEarly(tx)', ''),
  inResults('a swallowed error of the node is lost', 'worker/run-group', ' && Transaction.viewOf(tx).snapshot?.failure == null', ''),
  inResults('each node is taken to have snapshots', 'worker/run-group', 'if (!isClient) return', 'return'),
  inResults('the reads of a repeated transaction count', 'worker/run-group', '!this.#hasBegun && await', 'this.#hasBegun || await'),
  inResults('a function runs in the context of another', 'worker/run-group', 'context: captureContext()', 'context: fn => fn()'),
  inResults('a second run counts as the first', 'worker/results', 'Math.max(tx.attempt, ++runs)', 'tx.attempt'),
  inResults('large runs go on being shared', 'worker/shared-results', 'if (!run.isSmall) this.#pauseFor(PAUSE_AFTER_LARGE)', ''),
  inResults('a failed batch repeats its functions', 'worker/worker', "true\n        resolve('apart')", "true\n        resolve('conflict')"),
  inResults('claims do not see the results', 'worker/claims', 'if (runs.length > 0) draft.forgetWritten()', ''),
  inResults('a job that has left the batch loses its slot', 'worker/claims', ' && hasSlots', ''),
  {
    name: "queue: a client's add downloads the jobs of its group",
    file: 'lib/add-ons/queue/group-sequences.ts',
    find: 'isClient || keys.length > FEW_JOBS',
    replace: 'keys.length > FEW_JOBS',
    test: 'test/unit/add-ons/queue/group-sequences.test.ts'
  },
  {
    ...inQueue('the time when a schedule was stored is taken as exact', 'schedules', 'storedAt - SKEW_MS_MAX', 'storedAt'),
    test: 'test/unit/add-ons/queue/missed-ticks.test.ts'
  },
  {
    name: 'queue: a job that times out keeps its signal unaborted',
    file: 'lib/add-ons/queue/worker/worker.ts',
    find: 'attempt.controller.abort(error)\n      }, timeoutMs)',
    replace: '}, timeoutMs)',
    test: 'test/unit/add-ons/queue/attempts.test.ts'
  },
  {
    name: 'queue: a worker runs one job more than its concurrency',
    file: 'lib/add-ons/queue/worker/worker.ts',
    find: 'this.#endings.size < this.#settings.concurrency',
    replace: 'this.#endings.size <= this.#settings.concurrency',
    test: 'test/unit/add-ons/queue/workers.test.ts'
  },
  {
    name: 'queue: a worker prefetches jobs that have only one attempt',
    file: 'lib/add-ons/queue/worker/worker.ts',
    find: 'attempts === 1 ? 0 :',
    replace: 'attempts === 0 ? 0 :',
    test: 'test/unit/add-ons/queue/attempts.test.ts'
  },
  {
    name: 'queue: a job whose lease was lost runs on without an abort',
    file: 'lib/add-ons/queue/worker/worker.ts',
    find: 'areHeld[i] === false',
    replace: 'areHeld[i] === undefined',
    test: 'test/unit/add-ons/queue/workers.test.ts'
  },
  {
    name: 'queue: a postponed job spends an attempt',
    file: 'lib/add-ons/queue/endings.ts',
    find: '...refunded(parseJob(key, text))',
    replace: '...parseJob(key, text)',
    test: 'test/unit/add-ons/queue/attempts.test.ts'
  },
  {
    name: 'queue: a schedule keeps its next tick when its time zone changes',
    file: 'lib/add-ons/queue/schedules.ts',
    find: ' && old.timeZone === definition.timeZone',
    replace: '',
    test: 'test/unit/add-ons/queue/queue.test.ts'
  }
]
