import { compareBytes } from '../../base/bytes.ts'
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

/** The size of one compared range, by `costOf()`. A peer reads up to twice as much, in case it has extra entries. */
export const STEP_BYTES = 256 * 1024
const READ_ATTEMPTS = 3
const READ_RETRY_MS = 100

/** The result of comparing the first entries of a range. */
export interface RangeComparison extends VoteResult {
  /** The exclusive upper bound of the compared keys. */
  readonly end: Uint8Array
  /** This node's entries in the compared range. */
  readonly entries: readonly DataEntry[]
  /** The committed position that `entries` reflect. */
  readonly position: number
  /** The peers that took part. */
  readonly compared: readonly MemberId[]
  /** The peers whose entries equal this node's. */
  readonly agreeing: Agreeing
  /** The peers that timed out, and may answer a retry. */
  readonly late: readonly MemberId[]
  /** Whether this node and `compared` are a majority of the members that hold data. */
  readonly hasMajority: boolean
}

interface LocalRead {
  readonly history: RangeHistory
  readonly entries: readonly DataEntry[]
  /** No entry is newer than this position. */
  readonly high: number
}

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
  /** Serializes comparisons, since two concurrent ones could repair the same key. */
  #last: Promise<unknown> = Promise.resolve()

  constructor (host: ScrubHost, calls: ScrubCalls, journal: RepairJournal, repairs: RepairCount, ended: AbortSignal) {
    this.#host = host
    this.#calls = calls
    this.#journal = journal
    this.#repairs = repairs
    this.#ended = ended
    this.#recorded = new Conditions(host.env)
  }

  /** Whether this node is a member with complete data and an intact log. */
  get canCompare (): boolean {
    const core = this.#host.core()
    const view = core?.knownView ?? null
    return core !== null && view !== null && core.hasCopy && core.intact && holders(view).includes(core.self)
  }

  /** Whether this node follows the log closely enough to reach a peer's position quickly. */
  get isUpToDate (): boolean {
    const core = this.#host.core()
    return core !== null && (core.isCurrent || core.ready)
  }

  observe (): void {
    if (this.#histories.size === 0) return
    for (const history of this.#histories) history.update()
    this.#recorded.check()
  }

  /**
   * Compares the first entries of a range with these peers; null if that is impossible now. With `bytes`, it reads that
   * much and on to the end of the store's chunk, but at most twice as much.
   */
  step (
    range: KeyRange, peers: readonly MemberId[], timeoutMs: number, bytes?: number
  ): Promise<RangeComparison | null> {
    const size: ReadSize = bytes === undefined ? [STEP_BYTES] : [2 * bytes, bytes]
    return this.#serialize(() => this.#read(range, size, own => this.#compare(own, peers, timeoutMs)))
  }

  /** Lets the node serve its data again, once any running comparison has finished. */
  endRepair (): Promise<void> {
    return this.#serialize(async () => {
      if (!this.#host.isDamaged()) return
      await this.#journal.finish()
      this.#host.setDamaged(false)
    })
  }

  /** Clears the repair count, once any running comparison has finished. */
  acknowledgeRepairs (): Promise<void> { return this.#serialize(() => this.#repairs.clear()) }

  #serialize<Result> (job: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(job)
    this.#last = Promise.allSettled([result])
    return result
  }

  /** Computes the answer to a peer's COMPARE; null declines it. */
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

  /** Requests the peers' digests, and waits until this node has committed up to each digest's position. */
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
      // Compare history ids: after machines were restored from snapshots, one position can hold different writes.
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

  /** Overwrites the outvoted entries. Returns false if `history` became invalid first. */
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
      // Skip keys written since the comparison began: their values are correct and newer.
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

  /** Reads with retries, and fails the node if all attempts fail. */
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

  /** Waits until `history` reaches `position`. Returns false on timeout, or if it becomes invalid. */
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

/**
 * Marks a history id as coming from an unconfirmed replica. Release 0.4.0 sees a different history, and so counts no
 * vote.
 */
function unconfirmedLine (line: string): string { return `?${line.slice(1)}` }

function isLine (answered: string, own: string): boolean {
  return answered === own || answered === unconfirmedLine(own)
}

/** Validates a peer's digest. Keys outside the request could make a repair overwrite this node's metadata. */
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

/** Returns the operations that repair a key, including an expiry record's index entry. */
function operationsFor (key: Uint8Array, value: Uint8Array | undefined): Operation[] {
  if (value === undefined) return [{ type: 'del', key }]
  const expiry = isExpiryKey(key) ? tryDecodeExpiry(value) : null
  return expiry === null ? [{ type: 'put', key, value }] : expiryOperations(userKeyOf(key), expiry)
}
