// A scrub checks this node's files, and compares its data with the other members'. `Scrubber` schedules the work,
// `PassRunner` walks the key space, `Comparer` votes on one small range and repairs it, and `Responder` answers peers.
// See `spec/scrub.md`. Browsers use `lib/browser/scrubber.ts` instead.
import { codes, ReplicatorError } from '../../base/errors.ts'
import { abortable, sleep, withSignal } from '../../base/wait.ts'
import type { Core } from '../../core/core.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { SCRUB_LEVEL } from '../../core/model/level.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { holders, majority, nameOf } from '../../core/model/view.ts'
import type { RecoveredDisk } from '../../store/recovery.ts'
import { decodeRepair } from '../../store/scrub-records.ts'
import type { Findings, ScrubMessage, SelfCheck } from '../../wire/scrub-messages.ts'
import { ScrubCalls } from './calls.ts'
import type { ConfirmOptions } from './compared-reader.ts'
import { ComparedReader } from './compared-reader.ts'
import { Comparer, STEP_BYTES } from './comparer.ts'
import { Confirmer } from './confirmer.ts'
import { DamageNotices } from './damage-notices.ts'
import { checkExpiryIndex } from './expiry-index.ts'
import type { Pace, ScrubHost, TableCount } from './host.ts'
import { ScrubJobs } from './jobs.ts'
import { RepairJournal } from './journal.ts'
import { fullSpeed, paceOf } from './pace.ts'
import type { PassOptions, PassResult } from './passes.ts'
import { ALL_DATA, noMajorityError, PassRunner } from './passes.ts'
import type { Instant } from './progress.ts'
import { ScrubProgress } from './progress.ts'
import { RepairCount } from './repair-count.ts'
import type { DamageReport, ScrubbedMember, ScrubReport, ScrubStats, ScrubSummary } from './report.ts'
import { Responder } from './responder.ts'

/** The first scrub begins this long after the start, when the node has usually found its cluster. */
const START_DELAY_MS = 1000
/** Members that are due together begin this far apart. The first one's comparison then counts for all. */
const STAGGER_MS = 300
/** After this long without a request, plus one throttling pause, assume that no peer is leading a comparison. */
const QUIET_MS = 1000
/** Multiplies the rate limit for table checks, which cost far less per byte than comparisons. */
const TABLE_BUDGET_FACTOR = 4
/** Disputed keys are rechecked this often, since a returning member or a write may resolve them. */
const DISPUTE_INTERVAL_MS = 600_000
const ERROR_PAUSE_MS = 60_000
/** For this long after a write, a scrub runs at a reduced rate: about 3% of a CPU with small entries. */
const WRITING_MS = 500
const SHARE_WHILE_WRITING = 1 / 3

/** Background work is always throttled, requested work only while writes commit, and urgent work never. */
type Urgency = 'background' | 'requested' | 'urgent'

/** A finished table check or comparison. `endedAt` is wall-clock time. */
interface Completed<Result> extends Instant {
  readonly endedAt: number
  readonly result: Result
}

const NOTHING_CHECKED =
  'the store of this node is not a LevelDB, so its files cannot be checked, and it compares its data with no member'

const noFindings: Findings = { keys: 0, bytes: 0, damagedKeys: 0, repairedKeys: 0, disputedKeys: 0 }

/** Decides when this node checks its tables and compares its data, and keeps the results. */
export class Scrubber {
  /** Absent in a browser. */
  readonly notices?: DamageNotices
  readonly #host: ScrubHost
  readonly #jobs: ScrubJobs
  readonly #calls: ScrubCalls
  readonly #comparer: Comparer
  readonly #passes: PassRunner
  readonly #responder: Responder
  readonly #journal: RepairJournal
  readonly #progress: ScrubProgress
  readonly #repairs: RepairCount
  readonly #confirmer: Confirmer
  #startedAt = Infinity
  #tables: Completed<TableCount> | null = null
  #comparison: Completed<Findings> | null = null
  /** The table check that runs in the background, or for a peer's first request. */
  #tableCheck: Promise<unknown> | null = null
  #indexCheck: Promise<unknown> | null = null
  /** The number of `scrub()` calls waiting for `#indexCheck`. */
  #indexWaiters = 0
  #running = 0

  constructor (host: ScrubHost) {
    this.#host = host
    this.notices = new DamageNotices(host)
    const jobs = this.#jobs = new ScrubJobs(host)
    const calls = this.#calls = new ScrubCalls(host, jobs.signal)
    const journal = this.#journal = new RepairJournal(host)
    this.#progress = new ScrubProgress(host, jobs)
    this.#repairs = new RepairCount(host)
    const comparer = this.#comparer = new Comparer(host, calls, journal, this.#repairs, jobs.signal)
    this.#passes = new PassRunner(host, { comparer, calls, jobs, journal })
    this.#responder = new Responder(host, jobs, {
      digest: async request => {
        // LevelDB may abort the process when it reads a damaged block.
        if (this.#tables === null) await this.#checkTablesInBackground()
        return await comparer.digest(request)
      },
      check: repairFrom => this.#checkForPeer(repairFrom)
    })
    const { signal } = jobs
    const pace = (): Pace => this.#pace(1, 'background', signal)
    this.#confirmer = new Confirmer(host, jobs, this.#passes, {
      checkTables: async () => this.#tables ?? await this.#checkTablesInBackground(),
      pace,
      compareAll: () => this.#compareAll({ needs: 'majority', retryForMs: Infinity, pace: pace(), signal })
    })
  }

  /** Call it synchronously after recovery, so that a node with an unfinished repair serves no read. */
  start ({ repair, progress, repaired }: RecoveredDisk['scrub']): void {
    this.#startedAt = this.#host.env.now()
    this.#progress.start(progress)
    this.#repairs.start(repaired)
    if (repair !== undefined) {
      this.#host.setDamaged(true)
      void this.#jobs.background(() => this.#resumeRepair(decodeRepair(repair)))
    }
    if (this.#host.settings.scrubIntervalMs !== Infinity) void this.#jobs.background(() => this.#schedule())
  }

  /** Rejects all callers with `error`, and waits for all store access to end. Saves progress if `isOrderly`. */
  async end (error: ReplicatorError, isOrderly: boolean): Promise<void> {
    this.#passes.end()
    await this.#jobs.end(error)
    await this.#progress.end(isOrderly)
  }

  /** The entries that repairs have overwritten on this node, oldest first. */
  overwritten (): ReturnType<RepairJournal['entries']> { return this.#journal.entries() }

  /** Clears the reported count of repaired entries. Returns false if there was none. */
  async acknowledgeRepairs (): Promise<boolean> {
    if (this.#repairs.current === null) return false
    await this.#forCaller(undefined, () => this.#comparer.acknowledgeRepairs())
    return true
  }

  observe (): void {
    this.#comparer.observe()
    this.#calls.observe()
    this.#confirmer.observe()
  }

  onMessage (from: MemberId, message: ScrubMessage): void {
    if (this.#jobs.signal.aborted) return
    this.notices?.onMessage(from, message)
    if (message.type === 'compared' || message.type === 'checked') this.#calls.onAnswer(from, message)
    else if (message.type !== 'scrubbed') this.#responder.onRequest(from, message, this.#passes.members.includes(from))
    else if (this.#passes.members.includes(from)) this.#onCompared(message.tookMs, message.findings)
  }

  get stats (): ScrubStats {
    const [tables, comparison] = [this.#tables, this.#comparison]
    const { checkedAt, tablesAgeMs, comparisonAgeMs } = this.#progress
    const limitMs = 2 * this.#host.settings.scrubIntervalMs
    const overdue = Math.max(tablesAgeMs, comparisonAgeMs) > limitMs
    const checksNothing = this.#checksNothing
    return {
      last: tables === null || comparison === null || checksNothing ? null : summaryOf(tables, comparison),
      checkedAt: checksNothing ? null : checkedAt,
      running: this.#running > 0,
      repairing: this.#host.isDamaged(),
      overdue,
      ...overdue && this.#host.env.now() - this.#startedAt <= limitMs ? { overdueFromEarlierRun: true } : {},
      repairedKeys: this.#passes.repairedKeys,
      repairs: this.#repairs.current,
      disputedKeys: this.#passes.disputedKeys,
      damage: this.notices?.reports ?? []
    }
  }

  get #checksNothing (): boolean {
    return this.#host.store.hasForeignFiles === true && this.#passes.members.length === 0
  }

  /** Checks all members' tables, and compares their data. Throttled only while writes commit. */
  scrub (signal?: AbortSignal): Promise<ScrubReport> {
    return this.#forCaller(signal, async signal => {
      const { env, settings } = this.#host
      const passes = this.#passes
      const self = this.#host.core()?.self
      const checks = new Map<MemberId, number | null>()
      const [tables] = await Promise.all([
        this.#checkTables(this.#pace(TABLE_BUDGET_FACTOR, 'requested', signal), signal),
        ...passes.connected.map(async peer => {
          const answer = await this.#calls.call(peer, { type: 'check', repairFrom: null })
          checks.set(peer, answer?.type === 'checked' ? answer.result?.tables ?? null : null)
        })
      ])
      const [at, startedAt] = [env.now(), env.wall()]
      const pace = this.#pace(1, 'requested', signal)
      const { outcome, tally } =
        await this.#compareAll({ needs: 'anybody', retryForMs: settings.readTimeoutMs, pace, signal })
      this.#indexWaiters++
      await this.#indexCheck
      this.#indexWaiters--
      const view = this.#host.core()?.knownView ?? null
      const members = passes.members.map((id): ScrubbedMember => ({
        id,
        name: view === null ? '' : nameOf(view, id),
        compared: outcome === 'done' && (id === self || tally.peers.includes(id)),
        tables: id === self ? tables.result.tables : checks.get(id) ?? null,
        damagedKeys: tally.damaged.get(id) ?? 0,
        repairedKeys: tally.repaired.get(id) ?? 0
      }))
      const { damage } = this.stats
      const why = whyIncomplete(this.#host.core(), members, damage) || (this.#checksNothing ? NOTHING_CHECKED : '')
      return {
        complete: why === '',
        why,
        ...summaryOf(tables, { at, startedAt, endedAt: env.wall(), result: tally.findings }),
        members,
        differingKeys: tally.differingKeys,
        damage
      }
    })
  }

  /**
   * Compares a range (null: all data) with the connected members, and repairs it, before it is exported. Rejects if it
   * may still be wrong.
   */
  async confirm (range: KeyRange | null, signal?: AbortSignal): Promise<void> {
    await this.#confirm({ ranges: [range ?? ALL_DATA] }, signal)
  }

  /** Like `confirm()`, for a caller that needs the entries too. */
  comparedReader (signal: AbortSignal): Pick<ComparedReader, 'read'> {
    return new ComparedReader(this.#host.core()?.self ?? '', options => this.#confirm(options, signal))
  }

  async #confirm (options: ConfirmOptions, signal: AbortSignal | undefined): Promise<PassResult | null> {
    if (this.#passes.members.length === 0) return null
    return await this.#forCaller(signal, async signal => {
      const retryForMs = this.#host.settings.readTimeoutMs
      const pass = await this.#passes.run({ ...options, needs: 'anybody', retryForMs, pace: fullSpeed, signal })
      const { outcome, tally } = pass
      if (tally.disputedKeys > 0) throw noMajorityError()
      if (outcome !== 'stalled' && !this.#host.isDamaged()) return pass
      throw new ReplicatorError(codes.timeout, 'The data of this node could not be compared with a member in time')
    })
  }

  /** Runs a job that a caller awaits: keeps the process alive, and rejects as soon as `signal` aborts. */
  async #forCaller<Result> (signal: AbortSignal | undefined, job: (signal: AbortSignal) => Promise<Result>) {
    const keepAlive = this.#host.env.setTimer(() => {}, Number.MAX_SAFE_INTEGER)
    try {
      return await abortable(this.#jobs.run(() => withSignal([signal, this.#jobs.signal], job)), signal)
    } finally {
      keepAlive.cancel()
    }
  }

  async #schedule (): Promise<void> {
    const { env, settings: { scrubIntervalMs } } = this.#host
    const { signal } = this.#jobs
    const tablesDue = (): number => (this.#tables?.at ?? -Infinity) + scrubIntervalMs
    const comparisonDue = (): number => (this.#comparison?.at ?? -Infinity) +
      (this.#passes.disputedKeys > 0 ? Math.min(DISPUTE_INTERVAL_MS, scrubIntervalMs) : scrubIntervalMs)
    for (;;) {
      const waitMs = Math.min(tablesDue(), comparisonDue()) - env.now()
      await this.#pause(Math.max(Math.min(waitMs, DISPUTE_INTERVAL_MS), START_DELAY_MS), signal)
      const isDone = await this.#jobs.background(async () => {
        this.#progress.onDue()
        if (env.now() >= tablesDue()) await this.#checkTablesInBackground()
        if (env.now() < comparisonDue() || !await this.#shouldLead() || env.now() < comparisonDue()) return
        await this.#compareInBackground()
      })
      if (!isDone) await this.#pause(ERROR_PAUSE_MS, signal)
    }
  }

  /** Resumes the pass that a restart interrupted, or starts a new one. */
  async #compareInBackground (): Promise<void> {
    const { env } = this.#host
    const { signal } = this.#jobs
    const progress = this.#progress
    const { pass } = progress
    const began = pass?.began ?? { at: env.now(), startedAt: env.wall() }
    const options: Omit<PassOptions, 'ranges'> = {
      needs: 'majority',
      retryForMs: Infinity,
      pace: this.#pace(1, 'background', signal),
      signal,
      onCounted: (_, { end }) => { progress.onStep(began, end) }
    }
    this.#running++
    try {
      if (pass === null) {
        await this.#compareAll(options)
      } else {
        // A resumed pass has partial totals, and peers may have missed its beginning, so it counts only for this node.
        const { tally, repairs } = await this.#passes.run({ ...options, ranges: [[pass.next, ALL_DATA[1]]] })
        await abortable(repairs, signal)
        this.#checkExpiryIndex(tally.findings)
      }
      progress.onCompared(began)
    } finally {
      this.#running--
    }
  }

  async #resumeRepair (from: Uint8Array): Promise<void> {
    // LevelDB may abort the process when it reads a damaged block.
    while (!await this.#jobs.background(() => this.#checkTablesInBackground())) {
      await this.#pause(START_DELAY_MS, this.#jobs.signal)
    }
    await this.#passes.repair(from)
  }

  /** Whether this node should start a comparison: not before it has joined, and normally not while a peer leads one. */
  async #shouldLead (): Promise<boolean> {
    const { env, settings } = this.#host
    const core = this.#host.core()
    if (core?.knownView == null || (!core.observes && !core.knownView.members.includes(core.self))) return false
    // Another member's pass counts only if this node takes part in all of it, which frequent restarts prevent.
    const isBehind = this.#comparison === null && this.#progress.comparisonAgeMs > settings.scrubIntervalMs
    if (isBehind || this.#progress.pass !== null) return true
    const rank = this.#passes.members.indexOf(core.self)
    if (rank > 0) await this.#pause(rank * STAGGER_MS, this.#jobs.signal)
    const stepMs = 1000 * STEP_BYTES / (SHARE_WHILE_WRITING * settings.scrubBytesPerSecond)
    return env.now() - this.#responder.askedAt > QUIET_MS + stepMs
  }

  /** Compares all data. If a majority takes part, the pass counts as a scrub for each participant. */
  async #compareAll (options: Omit<PassOptions, 'ranges'>): Promise<PassResult> {
    const { env } = this.#host
    const at = env.now()
    this.#running++
    try {
      const pass = await this.#passes.run({ ...options, ranges: [ALL_DATA] })
      await abortable(pass.repairs, options.signal)
      const { outcome, tally: { peers, findings } } = pass
      const { members } = this.#passes
      const tookMs = Math.floor(env.now() - at)
      if (members.length === 0) this.#onCompared(tookMs, noFindings)
      else if (outcome === 'done' && (options.needs === 'majority' || peers.length + 1 >= majority(members))) {
        this.#onCompared(tookMs, findings)
        for (const peer of peers) this.#host.send(peer, { type: 'scrubbed', tookMs, findings })
      }
      return pass
    } finally {
      this.#running--
    }
  }

  #onCompared (tookMs: number, result: Findings): void {
    const { env } = this.#host
    const at = env.now() - tookMs
    if (at < this.#startedAt) return
    this.#comparison = { at, startedAt: env.wall() - tookMs, endedAt: env.wall(), result }
    this.#progress.onCompared(this.#comparison)
    this.#passes.setDisputed(result.disputedKeys)
    this.#checkExpiryIndex(result)
  }

  /**
   * Starts or joins a table check. The first after start-up is unthrottled if it is overdue, or blocks a peer or a
   * repair.
   */
  #checkTablesInBackground (): Promise<unknown> {
    const { signal } = this.#jobs
    const isLate = this.#progress.tablesAgeMs > this.#host.settings.scrubIntervalMs
    const isAwaited = (): boolean => this.#responder.askedAt !== -Infinity || this.#host.isDamaged()
    const urgency = (): Urgency => this.#tables === null && (isLate || isAwaited()) ? 'urgent' : 'background'
    this.#tableCheck ??= this.#checkTables(this.#pace(TABLE_BUDGET_FACTOR, urgency, signal), signal)
      .finally(() => { this.#tableCheck = null })
    return this.#tableCheck
  }

  async #checkTables (pace: Pace, signal: AbortSignal): Promise<Completed<TableCount>> {
    const { env } = this.#host
    const [at, startedAt] = [env.now(), env.wall()]
    this.#running++
    try {
      const result = await this.#jobs.run(() => this.#host.checkTables({ signal, pace })) ?? { tables: 0, bytes: 0 }
      this.#progress.onTablesChecked({ at, startedAt })
      return (this.#tables = { at, startedAt, endedAt: env.wall(), result })
    } finally {
      this.#running--
    }
  }

  /**
   * Checks the index only after a clean comparison: indexing a wrong expiry record could delete its key on all members.
   */
  #checkExpiryIndex ({ damagedKeys, repairedKeys, disputedKeys }: Findings): void {
    const host = this.#host
    const isSound = disputedKeys === 0 && damagedKeys === repairedKeys && !host.isDamaged()
    if (!isSound || host.core()?.hasCopy !== true || !host.hasExpiringKeys()) return
    const { signal } = this.#jobs
    const pace = this.#pace(1, () => this.#indexWaiters > 0 ? 'requested' : 'background', signal)
    this.#indexCheck ??= this.#jobs.background(() => checkExpiryIndex(host, pace, signal))
      .finally(() => { this.#indexCheck = null })
  }

  async #checkForPeer (repairFrom: Uint8Array | null): Promise<SelfCheck | null> {
    const { signal } = this.#jobs
    const before = this.#passes.repairedKeys
    if (repairFrom !== null) {
      const isRepaired = await this.#passes.repair(repairFrom)
      return isRepaired ? { tables: 0, repairedKeys: this.#passes.repairedKeys - before } : null
    }
    const { result } = await this.#checkTables(this.#pace(TABLE_BUDGET_FACTOR, 'requested', signal), signal)
    return { tables: result.tables, repairedKeys: 0 }
  }

  #pace (factor: number, urgency: Urgency | (() => Urgency), signal: AbortSignal): Pace {
    const budget = factor * this.#host.settings.scrubBytesPerSecond
    return paceOf(() => {
      const now = typeof urgency === 'function' ? urgency() : urgency
      const core = this.#host.core()
      const isWriting = core !== null && core.clock.age - core.lineage.stamp.age < WRITING_MS
      if (isWriting && now !== 'urgent') return budget * SHARE_WHILE_WRITING
      return now === 'background' ? budget : Infinity
    }, ms => this.#pause(ms, signal))
  }

  #pause (ms: number, signal: AbortSignal): Promise<void> { return sleep(this.#jobs.timers, ms, signal) }
}

function whyIncomplete (
  core: Core | null, members: readonly ScrubbedMember[], damage: readonly DamageReport[]
): string {
  const view = core?.knownView ?? null
  if (core === null || view === null || !(core.observes || view.members.includes(core.self))) {
    return 'this node is in no cluster yet'
  }
  if (view.level < SCRUB_LEVEL && holders(view).length > 1 && holders(view).includes(core.self)) {
    return `the cluster works at level ${view.level}, and members compare their data from level ${SCRUB_LEVEL} on: ` +
      "upgrade the members, and remove their option 'level'"
  }
  return members.flatMap(({ id, name, compared, tables, damagedKeys, repairedKeys }) => {
    const label = name || id
    const stop = damage.find(report => report.id === id && report.state === 'stopped')
    if (stop !== undefined) return `${label} was not compared, since its data are damaged (${stop.cause})`
    if (damagedKeys > repairedKeys) return `${label} was not repaired`
    return !compared ? `${label} was not compared` : tables === null ? `${label} has not checked its tables` : []
  }).join(', ')
}

function summaryOf (tables: Completed<TableCount>, comparison: Completed<Findings>): ScrubSummary {
  return {
    startedAt: Math.min(tables.startedAt, comparison.startedAt),
    endedAt: Math.max(tables.endedAt, comparison.endedAt),
    tables: tables.result.tables,
    tableBytes: tables.result.bytes,
    ...comparison.result
  }
}
