/**
 * Commits first runs that have read one snapshot: as one write with one ticket, and with the reads of all. The
 * coordinator checks that write like any transaction. If it is refused, each run is submitted again by itself, so no
 * function is repeated for another's conflict, or gets another's error. See `spec/client.md`, "Transactions".
 */
import type { ReplicatorError } from '../../base/errors.ts'
import { assert } from '../../base/errors.ts'
import { WRITE_BYTES_LIMIT } from '../../config/limits.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { joinRanges, rangeFinder } from '../../core/model/read-set.ts'
import { mapKeyOf } from '../../database/overlay.ts'
import type { CallResult, TransactionRun } from '../../replicator/transactions/run.ts'
import type { Mark } from '../../wire/client-messages.ts'
import { SUBMIT_READS_MAX } from '../../wire/client-messages.ts'
import type { ChainHost } from './chain.ts'
import { CHAIN_BYTES, encodeWrite, isEphemeral } from './chain.ts'
import type { Connection } from './connection.ts'
import { withOutcome } from './errors.ts'
import type { Caller } from './lanes.ts'
import { ClientLane } from './lanes.ts'
import type { ReadListener } from './run-state.ts'

/** A call that has not run yet. Its slot was last used before its snapshot, so its receipt is unchanged since. */
export interface FirstCall {
  readonly caller: Caller
  readonly slot: number
}

export interface FirstRun extends FirstCall {
  readonly run: TransactionRun
  readonly keys: ReadKeys
}

export interface CommitScope {
  readonly host: ChainHost
  readonly connection: Connection
  /** `views` of the connection when the snapshot was asked for. */
  readonly views: number
  readonly mark: Mark
}

/** All that a run has asked the node for, beside the ranges of its iterators. */
export class ReadKeys implements ReadListener {
  /** By `mapKeyOf()`. */
  readonly keys = new Map<string, Uint8Array>()
  readonly lockRanges: KeyRange[] = []
  bytes = 0

  onKey (name: string, key: Uint8Array): void {
    // Beyond this limit, the run is not submitted, so the rest need not be kept.
    if (this.keys.size > SUBMIT_READS_MAX || this.keys.has(name)) return
    this.keys.set(name, key)
    this.bytes += key.length
  }

  onLockRange (range: KeyRange): void { this.lockRanges.push(range) }
}

/** Never rejects. Each call leaves with its ending, or goes on in a chain. */
export async function commitRuns (scope: CommitScope, runs: readonly FirstRun[]): Promise<void> {
  const { host, connection } = scope
  const { session } = host
  try {
    const opening = session.opened()
    if (opening !== null) await opening
    const refreshing = session.tickets.refresh(connection, deadlineOf(runs))
    if (refreshing !== null) await refreshing
  } catch (error) {
    for (const each of runs) void end(host, each, { error: withOutcome(error, 'aborted') })
    return
  }

  // No wait lies between the diversions and the submissions, or all calls of a burst would pass.
  const commits: SharedCommit[] = []
  const outside = new ClientLane(host.owners)
  for (const each of runs) {
    const { caller, run } = each
    const { call } = caller
    // The client renews all ephemeral keys of a commit, even those of a call that has timed out.
    call.joins = ![...run.view.writes.operations].some(isEphemeral)
    if (caller.isEnded) discard(host, each)
    else if (!fitsOneCall(each)) runAlone(host, each)
    else if (call.joins && outside.divert(caller, run)) {
      call.onConflict(host.healthCheck(connection))
      discard(host, each)
    } else if (!commits.some(commit => commit.add(each))) commits.push(new SharedCommit(scope, each))
  }
  for (const commit of commits) void commit.run()
}

class SharedCommit {
  readonly #scope: CommitScope
  /** Owns the written keys, and takes the calls that have conflicted. */
  readonly #lane: ClientLane
  readonly #runs: FirstRun[] = []
  /** By `mapKeyOf()`. */
  readonly #written = new Map<string, Uint8Array>()
  #bytes = 0
  #reads = 0
  #deadline = -Infinity
  /** The latest deadline that all its calls may share. */
  #deadlineMax = Infinity

  constructor (scope: CommitScope, first: FirstRun) {
    this.#scope = scope
    this.#lane = new ClientLane(scope.host.owners)
    this.#take(first)
  }

  /** Returns false if the run needs another commit. */
  add (each: FirstRun): boolean {
    const { caller } = each
    const hasRoom = this.#bytes + bytesOf(each) <= CHAIN_BYTES && this.#reads + readsOf(each) <= SUBMIT_READS_MAX
    // Only the node can abort a commit, and it has one deadline.
    const isNear = Math.max(this.#deadline, caller.call.deadline) <= Math.min(this.#deadlineMax, caller.deadlineMax(0))
    const joins = caller.call.joins && (this.#runs[0] as FirstRun).caller.call.joins
    if (!joins || !hasRoom || !isNear || this.#hasWrittenWhatWasReadBy(each)) return false
    this.#take(each)
    return true
  }

  async run (): Promise<void> {
    await this.#submit(this.#runs)
    this.#scope.host.serve(this.#lane)
  }

  #take (each: FirstRun): void {
    const { caller, run } = each
    const operations = [...run.view.writes.operations]
    this.#runs.push(each)
    for (const { key } of operations) this.#written.set(mapKeyOf(key), key)
    this.#bytes += bytesOf(each)
    this.#reads += readsOf(each)
    this.#deadline = Math.max(this.#deadline, caller.call.deadline)
    this.#deadlineMax = Math.min(this.#deadlineMax, caller.deadlineMax(0))
    if (caller.call.joins) this.#lane.onSubmit(operations)
  }

  /** The coordinator does not look into a write. So no run in it may have missed an earlier one's write. */
  #hasWrittenWhatWasReadBy ({ run, keys }: FirstRun): boolean {
    for (const name of keys.keys.keys()) if (this.#written.has(name)) return true
    const ranges = [...run.view.reads.ranges, ...keys.lockRanges]
    return ranges.length > 0 && [...this.#written.values()].some(rangeFinder(joinRanges(ranges)))
  }

  async #submit (runs: readonly FirstRun[]): Promise<void> {
    const { host, connection, views } = this.#scope
    const [first] = runs as [FirstRun]
    const is = await this.#send(runs).catch((error: ReplicatorError) => ({ error }))
    if (is === 'done') {
      this.#lane.onCommit(first.caller, host.session.env.now())
      for (const each of runs) void end(host, each, each.run.result)
    } else if (is === 'void') {
      for (const each of runs) runAlone(host, each)
    } else if (is !== 'again' && (is.error.outcome === 'unknown' || runs.length === 1)) {
      const error = is.error.outcome === 'unknown' ? is.error : withOutcome(is.error, 'aborted')
      for (const each of runs) void end(host, each, { error })
    } else if (runs.length > 1) {
      await Promise.all(runs.map(each => {
        each.caller.wait()
        return each.caller.isEnded ? discard(host, each) : this.#submit([each])
      }))
    } else {
      const { caller } = first
      if (views === connection.views) caller.call.onConflict(host.healthCheck(connection))
      discard(host, first)
      if (caller.call.joins) this.#lane.unshift([caller])
      else host.start(caller)
    }
  }

  /** `void`: it has not committed, and its node or its slot may be of no more use. */
  async #send (runs: readonly FirstRun[]): Promise<'done' | 'again' | 'void'> {
    const { host: { session: { connector, tickets, leases }, verdicts }, connection, mark } = this.#scope
    assert(runs.every(({ caller, run }) => !caller.isEnded && run.writes), 'only the writes of waiting calls are sent')
    const deadline = deadlineOf(runs)
    // A write that a later run overwrites is sent, too: feeds show it, and the node may refuse it.
    const { body, deadlines } = encodeWrite(runs.flatMap(({ run }) => [...run.view.writes.operations]))
    const keys = new Map<string, Uint8Array>()
    for (const each of runs) for (const [name, key] of each.keys.keys) keys.set(name, key)
    const reads = {
      mark,
      keys: [...keys.values()],
      ranges: toWire(runs.flatMap(({ run }) => run.view.reads.ranges)),
      lockRanges: toWire(runs.flatMap(({ keys }) => keys.lockRanges))
    }
    const sending = leases.begin()
    // A submitted call ignores its signal, and the node keeps its deadline.
    for (const { caller } of runs) caller.call.interrupts(() => {})
    const attempt = await tickets.attempt(connection, (runs[0] as FirstRun).slot, deadline, ticket => {
      const args = { ...reads, timeoutMs: connector.timeLeft(deadline), write: { ticket, body, deadlines } }
      return verdicts.watch(connection.call('submit', args, deadline), deadline)
    })
    if (attempt === 'void') return attempt
    const { is, yielded } = 'answer' in attempt ? attempt.answer : { is: 'done', ...attempt }
    if (is !== 'done') return 'again'
    leases.onWritten([body], yielded, sending)
    return is
  }
}

/** The call ends once the events of its writes are emitted. */
async function end (host: ChainHost, { caller, slot, run }: FirstRun, ending: CallResult): Promise<void> {
  host.session.tickets.free(slot)
  await run.settle(ending)
  caller.end(ending)
}

function discard (host: ChainHost, { slot, run }: FirstRun): void {
  host.session.tickets.free(slot)
  run.discard()
}

function runAlone (host: ChainHost, each: FirstRun): void {
  discard(host, each)
  host.start(each.caller)
}

/** A larger read set can be kept only by the node, as it is for a chain. */
function fitsOneCall (each: FirstRun): boolean {
  return readsOf(each) <= SUBMIT_READS_MAX && (each.keys.bytes <= CHAIN_BYTES || bytesOf(each) <= WRITE_BYTES_LIMIT)
}

function bytesOf ({ run, keys }: FirstRun): number { return run.view.bytes + keys.bytes }

function readsOf ({ run: { view: { reads } }, keys }: FirstRun): number {
  return keys.keys.size + keys.lockRanges.length + reads.size - reads.hashes.size
}

function deadlineOf (runs: readonly FirstRun[]): number {
  return Math.max(...runs.map(({ caller }) => caller.call.deadline))
}

function toWire (ranges: readonly KeyRange[]): Array<{ gte: Uint8Array, lt: Uint8Array }> {
  return joinRanges(ranges).map(([gte, lt]) => ({ gte, lt }))
}
