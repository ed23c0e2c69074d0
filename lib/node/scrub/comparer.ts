import { ReplicatorError } from '../../base/errors.ts'
import { backoff, Conditions, nextTurnOf, retry } from '../../base/wait.ts'
import type { Core } from '../../core/core.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { lineAt } from '../../core/model/lineage.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { NO_LINE } from '../../core/model/read-set.ts'
import type { Agreeing } from '../../core/model/unconfirmed.ts'
import { holders, majority } from '../../core/model/view.ts'
import { CHUNK_BYTES_MAX } from '../../net/links/outbox.ts'
import { tryDecodeExpiry, expiryOperations } from '../../store/expiry-tracker.ts'
import { isExpiryKey, userKeyOf } from '../../store/layout.ts'
import { storeError } from '../../store/store-error.ts'
import { compareBytes } from '../../wire/bytes.ts'
import type { Operation } from '../../wire/operations.ts'
import type { DataEntry, RangeDigest, ScrubMessage } from '../../wire/scrub-messages.ts'
import type { ScrubCalls } from './calls.ts'
import type { Outvoted, VoteResult } from './entries.ts'
import {
  mergeJoin, areSameEntries, checksumOf, inRange, readEntries, replicatedParts, sizeOf, vote
} from './entries.ts'
import type { ScrubHost } from './host.ts'
import type { RepairJournal } from './journal.ts'
import { RangeHistory } from './range-history.ts'
import type { RepairCount } from './repair-count.ts'

/** The cost of the entries of one step. A peer reads up to twice as much, in case it has entries that we lack. */
export const STEP_BYTES = 256 * 1024
const READ_ATTEMPTS = 3
const READ_RETRY_MS = 100

/** The result of comparing the first entries of a range. */
export interface RangeComparison extends VoteResult {
  /** The keys before this one were compared. */
  readonly end: Uint8Array
  /** This node's entries among them. */
  readonly entries: readonly DataEntry[]
  /** The committed position at which this node has those entries. */
  readonly position: number
  /** The peers that took part. */
  readonly compared: readonly MemberId[]
  /** Those of them whose entries are the same as this node's. */
  readonly agreeing: Agreeing
  /** The peers that have not answered in time, and may do so later. */
  readonly late: readonly MemberId[]
  /** This node and those that took part are a majority of the members that hold data. */
  readonly hasMajority: boolean
}

/** This node's entries of one step. */
interface LocalRead {
  readonly history: RangeHistory
  readonly entries: readonly DataEntry[]
  /** No entry is newer than this position. */
  readonly high: number
}

/** As `readEntries()` takes it. */
type ReadSize = readonly [costMax: number, costEnough?: number]

interface Answers {
  readonly digests: Map<MemberId, RangeDigest>
  readonly late: MemberId[]
}

const unanimous: VoteResult = { outvoted: [], disputed: [] }

/**
 * Compares one small range with other members, and repairs this node's entries where it is outvoted. It also answers
 * the comparisons of the others. See `spec/scrub.md`, "A step".
 */
export class Comparer {
  readonly #host: ScrubHost
  readonly #calls: ScrubCalls
  readonly #journal: RepairJournal
  readonly #repairs: RepairCount
  readonly #ended: AbortSignal
  readonly #histories = new Set<RangeHistory>()
  readonly #recorded: Conditions
  /** The last step, which the next one waits for: two at once could repair the same key. */
  #last: Promise<unknown> = Promise.resolve()

  /** `ended` aborts when the node stops. */
  constructor (host: ScrubHost, calls: ScrubCalls, journal: RepairJournal, repairs: RepairCount, ended: AbortSignal) {
    this.#host = host
    this.#calls = calls
    this.#journal = journal
    this.#repairs = repairs
    this.#ended = ended
    this.#recorded = new Conditions(host.env)
  }

  /** The store holds the result of a prefix of the cluster's log, unless it is damaged. */
  get canCompare (): boolean {
    const core = this.#host.core()
    const view = core?.knownView ?? null
    return core !== null && view !== null && core.hasCopy && core.intact && holders(view).includes(core.self)
  }

  /** This node follows the log closely, so it reaches the position of a peer in a moment. */
  get isUpToDate (): boolean {
    const core = this.#host.core()
    return core !== null && (core.isCurrent || core.ready)
  }

  /** Call it after each step of the core. */
  observe (): void {
    if (this.#histories.size === 0) return
    for (const history of this.#histories) history.update()
    this.#recorded.check()
  }

  /**
   * Compares the first entries of a range with these peers. Null if this node's data cannot be compared now. With
   * `bytes`, their cost is between that and twice as much, wherever a read of the store ends.
   */
  step (
    range: KeyRange, peers: readonly MemberId[], timeoutMs: number, bytes?: number
  ): Promise<RangeComparison | null> {
    const size: ReadSize = bytes === undefined ? [STEP_BYTES] : [2 * bytes, bytes]
    return this.#serialize(() => this.#read(range, size, own => this.#compare(own, peers, timeoutMs)))
  }

  /** Lets the node serve its data again. A step of another pass that is repairing entries ends first. */
  endRepair (): Promise<void> {
    return this.#serialize(async () => {
      if (!this.#host.isDamaged()) return
      await this.#journal.finish()
      this.#host.setDamaged(false)
    })
  }

  /** Ends the report of the repairs so far. A step that is repairing entries ends first. */
  acknowledgeRepairs (): Promise<void> { return this.#serialize(() => this.#repairs.clear()) }

  #serialize<Result> (job: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(job)
    this.#last = Promise.allSettled([result])
    return result
  }

  /** The answer to a peer's request. */
  digest ({ range, position, withEntries }: ScrubMessage & { type: 'compare' }): Promise<RangeDigest | null> {
    return this.#read(range, [2 * STEP_BYTES], async ({ history, entries, high }) => {
      const at = Math.max(position, high)
      // A member that is still catching up would keep the others waiting.
      if (!this.isUpToDate && this.#core.end < at) return null
      if (!await this.#reach(history, at, this.#host.settings.failureTimeoutMs)) return null
      const [, end] = history.range
      const state = history.at(at, entries, end)
      if (withEntries && sizeOf(state) > CHUNK_BYTES_MAX) return null
      const line = this.#core.unconfirmed === null ? this.#lineAt(at) : unconfirmedLine(this.#lineAt(at))
      return { end, position: at, line, checksum: await this.#checksum(state), entries: withEntries ? state : [] }
    })
  }

  async #compare (own: LocalRead, peers: readonly MemberId[], timeoutMs: number): Promise<RangeComparison | null> {
    const { history } = own
    let answers = await this.#requestDigests(own, peers, false, timeoutMs)
    const isEqual = await this.#areEqual(own, answers.digests.values())
    if (!isEqual) {
      const second = await this.#requestDigests(own, [...answers.digests.keys()], true, timeoutMs)
      answers = { digests: second.digests, late: [...answers.late, ...second.late] }
    }
    const { self, knownView } = this.#core
    if (!history.isValid || knownView === null || !this.canCompare) return null

    const members = holders(knownView)
    const digests = [...answers.digests].filter(([peer]) => members.includes(peer))
    const end = digests.reduce((end, [, other]) => compareBytes(other.end, end) < 0 ? other.end : end, history.range[1])
    const { position } = history
    const entries = history.at(position, own.entries, end)
    const replicas = new Map([[self, entries]])
    for (const [peer, digest] of isEqual ? [] : digests) replicas.set(peer, history.at(position, digest.entries, end))
    const unconfirmed = new Set(digests.filter(([, { line }]) => line === unconfirmedLine(line)).map(([peer]) => peer))
    if (this.#core.unconfirmed !== null) unconfirmed.add(self)
    const verdict = isEqual ? unanimous : vote(replicas, majority(members), unconfirmed)
    const compared = digests.map(([peer]) => peer)
    const same = compared.filter(peer => isEqual || areSameEntries(entries, replicas.get(peer) ?? []))
    const agreeing = {
      confirmed: same.filter(peer => !unconfirmed.has(peer)),
      unconfirmed: same.filter(peer => unconfirmed.has(peer))
    }

    const wrong = verdict.outvoted.filter(({ members }) => members.includes(self))
    if (wrong.length > 0 && !await this.#repair(history, entries, wrong)) return null
    const hasMajority = digests.length + 1 >= majority(members)
    return { ...verdict, end, entries, position, compared, agreeing, late: answers.late, hasMajority }
  }

  /** Resolves with the digests whose position this node has reached. */
  async #requestDigests (
    own: LocalRead, peers: readonly MemberId[], withEntries: boolean, timeoutMs: number
  ): Promise<Answers> {
    const { history, high: position } = own
    const request = { type: 'compare', range: history.range, position, withEntries } as const
    const answers: Answers = { digests: new Map(), late: [] }
    await Promise.all(peers.map(async peer => {
      const answer = await this.#calls.call(peer, request, timeoutMs)
      const digest = answer?.type === 'compared' ? answer.digest : undefined
      if (digest === null || (digest !== undefined && !isAnswerTo(request, digest))) return
      if (digest === undefined || !await this.#reach(history, digest.position, timeoutMs)) answers.late.push(peer)
      // After a rollback of machines, one position can mean two different writes.
      else if (isLine(digest.line, this.#lineAt(digest.position))) answers.digests.set(peer, digest)
    }))
    return answers
  }

  async #areEqual ({ history, entries }: LocalRead, digests: Iterable<RangeDigest>): Promise<boolean> {
    let known: { state: readonly DataEntry[], checksum: number } | null = null
    for (const { position, end, checksum } of digests) {
      const state = history.at(position, entries, end)
      if (known === null || known.state !== state) known = { state, checksum: await this.#checksum(state) }
      if (known.checksum !== checksum) return false
    }
    return true
  }

  /** Resolves with false if the step became void before the entries were written. */
  async #repair (history: RangeHistory, own: readonly DataEntry[], wrong: readonly Outvoted[]): Promise<boolean> {
    this.#host.setDamaged(true)
    const corrections = wrong.map(({ key, value }) => [key, value] as const)
    const overwritten: DataEntry[] = []
    mergeJoin([corrections, own], (key, [correction, entry]) => {
      if (correction !== undefined && entry?.[1] !== undefined) overwritten.push([key, entry[1]])
    })
    await this.#journal.begin(history.range[0], overwritten)
    let isWritten = false
    await this.#host.repair(() => {
      const operations: Operation[] = []
      if (!history.isValid) return operations
      isWritten = true
      // A key that was written since the vote is right already, and newer.
      const written = history.changesUpTo(this.#core.applying).map(([key, value]) => [key, value] as const)
      mergeJoin([corrections, written], (key, [correction, write]) => {
        if (correction !== undefined && write === undefined) operations.push(...operationsFor(key, correction[1]))
      })
      return [...operations, this.#repairs.add(wrong.length)]
    })
    return isWritten
  }

  /** Reads the first entries of a range, and records their changes for as long as `use` runs. */
  async #read<Result> (
    range: KeyRange, size: ReadSize, use: (reading: LocalRead) => Promise<Result | null>
  ): Promise<Result | null> {
    if (!this.canCompare) return null
    const history = new RangeHistory(this.#core, range)
    this.#histories.add(history)
    try {
      const { entries, end } = await this.#readStore(range, size)
      history.range = [range[0], end]
      return await use({ history, entries, high: Math.max(this.#core.applying, history.position) })
    } finally {
      this.#histories.delete(history)
    }
  }

  /** Fails the node if the store refuses several times in a row. */
  async #readStore (range: KeyRange, size: ReadSize): ReturnType<typeof readEntries> {
    const { store, env } = this.#host
    let failures = 0
    try {
      return await retry(() => readEntries(store, range, ...size), {
        when: error => !(error instanceof ReplicatorError) && ++failures < READ_ATTEMPTS,
        pause: backoff(env, READ_RETRY_MS, Infinity),
        signal: this.#ended
      })
    } catch (cause) {
      const error = cause instanceof ReplicatorError ? cause : storeError('A scrub could not read the data', cause)
      if (!this.#ended.aborted) this.#host.fail(error)
      throw error
    }
  }

  /** Resolves with false if the history has not come that far in time, or never will. */
  async #reach (history: RangeHistory, position: number, timeoutMs: number): Promise<boolean> {
    const isOver = (): boolean => !history.isValid || history.position >= position
    return await this.#recorded.until(isOver, { timeoutMs, signal: this.#ended }) && history.isValid
  }

  #checksum (entries: readonly DataEntry[]): Promise<number> {
    return checksumOf(entries, () => nextTurnOf(this.#host.env))
  }

  #lineAt (position: number): string { return lineAt(this.#core.lineage, position) ?? NO_LINE }

  get #core (): Core { return this.#host.core() as Core }
}

/** The line in the answer of an unconfirmed copy. A leader of 0.4.0 takes it for another line, and counts no vote. */
function unconfirmedLine (line: string): string { return `?${line.slice(1)}` }

function isLine (answered: string, own: string): boolean {
  return answered === own || answered === unconfirmedLine(own)
}

/** A digest with other keys than those requested could make a repair change this node's own records. */
function isAnswerTo ({ range, position }: { range: KeyRange, position: number }, digest: RangeDigest): boolean {
  const { end, entries } = digest
  const parts = replicatedParts([range[0], end])
  return (
    digest.position >= position &&
    compareBytes(end, range[0]) > 0 &&
    compareBytes(end, range[1]) <= 0 &&
    entries.every(([key], i) =>
      parts.some(part => inRange(part, key)) && (i === 0 || compareBytes((entries[i - 1] as DataEntry)[0], key) < 0))
  )
}

/** An expiry record comes with its entry in the expiry index. */
function operationsFor (key: Uint8Array, value: Uint8Array | undefined): Operation[] {
  if (value === undefined) return [{ type: 'del', key }]
  const expiry = isExpiryKey(key) ? tryDecodeExpiry(value) : null
  return expiry === null ? [{ type: 'put', key, value }] : expiryOperations(userKeyOf(key), expiry)
}
