// This folder lets a removed or damaged node rejoin with an empty store. `probe.ts` collects the other nodes' statuses,
// `rejoin-rules.ts` decides when rejoining is safe, and a `Volume` sets the old data aside. In a browser,
// `lib/browser/autopilot.ts` replaces this file.
import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { isFullDisk, isShortage } from '../../base/shortage.ts'
import { backoff, nextTurnOf, retry } from '../../base/wait.ts'
import type { AutopilotConfig, AutopilotEffect } from '../../core/model/autopilot.ts'
import type { Interception } from '../../database/intercept.ts'
import { isLevelDb, privateApi } from '../../database/private-api.ts'
import type { AutopilotAction, AutopilotEvent } from '../events.ts'
import type { Internals } from '../internals.ts'
import { HeldCalls } from '../life/held-calls.ts'
import type { Restarter } from '../life/restarter.ts'
import type { Run } from '../life/run.ts'
import { StoreReopener } from '../life/store-reopener.ts'
import type { Address } from '../../net/network.ts'
import type { Node } from '../../node/node.ts'
import type { Trust } from '../../node/trust.ts'
import type { Settings } from '../../config/options.ts'
import type { AutopilotStats } from '../stats.ts'
import type { DamageRecord } from '../../store/damage.ts'
import { damageIn, unexpired } from '../../store/damage.ts'
import { nonFatalError, snapshotRemedy, storeError } from '../../store/store-error.ts'
import type { StoreGuard } from '../../store/store-guard.ts'
import { DirectoryVolume } from './directory-volume.ts'
import { MemoryVolume } from './memory-volume.ts'
import { Probe } from './probe.ts'
import type { RejoinVerdict } from './rejoin-rules.ts'
import { decideRejoin, kindOf } from './rejoin-rules.ts'
import { emptyState, withSetAside } from './set-aside-records.ts'
import type { AsideKind, AutopilotState, Volume } from './volume.ts'

/** How often a node that waits to rejoin checks the peer statuses that its `Probe` has collected. */
const POLL_MS = 100
/** A node that cannot rejoin yet reports the action 'wait' after waiting this long for the same reason. */
const REPORT_DELAY_MS = 2000

export interface AutopilotHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly internals: Internals
  /** The peers added with `addPeer()`. */
  readonly addedPeers: readonly Address[]
  readonly trust: Trust
  interception (): Interception
  guard (): StoreGuard | undefined
  onAction (event: AutopilotEvent): void
  warn (message: string): void
  onError (error: Error): void
}

/** Why a node restarts: to set its data aside, or to free disk space by deleting data set aside after a removal. */
type RestartReason = AsideKind | 'full'

/**
 * Whether to create an `Autopilot`: with the option `autopilot`, or for an observer on LevelDB, which needs it to set
 * damaged data aside.
 */
export function needsAutopilot (db: AnyLevel, settings: Settings, internals: Internals): boolean {
  return settings.autopilot !== null ||
    (settings.role === 'observer' && internals.volume === undefined && locationOf(db) !== null)
}

/**
 * The part of autopilot that is outside the core. It remembers the cluster beside the database, and replaces a node
 * that was removed or is damaged by an empty one, in the same run. See `spec/autopilot.md`.
 */
export class Autopilot implements Restarter {
  /** The settings for each new node. Once a cluster is remembered, they make the node join it, and never found one. */
  readonly settings: Settings
  readonly reopener: StoreReopener
  /** The option `autopilot`. Null on an observer, which creates autopilot's files only once it finds damage. */
  readonly #options: AutopilotConfig | null
  readonly #host: AutopilotHost
  readonly #volume: Volume
  readonly #actions: Record<AutopilotAction, number> =
    { join: 0, replace: 0, remove: 0, leave: 0, wait: 0, 'set-aside': 0 }

  /** The reads and writes that wait for the node's restart. */
  readonly #waiting: HeldCalls
  #state: AutopilotState | null = null
  /** Resolves when the volume is locked and the state is read; null while the database is closed. */
  #loading: Promise<void> | null = null
  #saving: Promise<void> = Promise.resolve()
  /** The error of opening the store, kept until `prepare()` passes it to the node. */
  #openError: unknown = null
  #restarting: Promise<void> = Promise.resolve()
  #isReleasing = false
  /** Whether any node of this replicator has been a ready member. */
  #wasMember = false
  #describeWait: () => string = () => ''

  /** Throws LEVEL_NOT_SUPPORTED if the database's data cannot be set aside. */
  constructor (settings: Settings, host: AutopilotHost) {
    const options = this.#options = settings.autopilot
    this.#host = host
    this.#volume = host.internals.volume ?? volumeOf(host.db, options !== null)
    this.reopener = new StoreReopener(host.db, () => host.interception())
    this.#waiting = new HeldCalls(host.env, settings)
    const state = (): AutopilotState | null => this.#state
    this.settings = options === null
      ? settings
      : {
          ...settings,
          get cluster () { return settings.cluster || (state()?.cluster ?? '') },
          get mayFound () { return settings.mayFound && state() === null },
          get autopilot () { return { ...options, expulsions: state()?.expulsions ?? [] } }
        }
  }

  /** Describes why autopilot keeps `node` waiting; empty if there is nothing to add to `node.waitingFor`. */
  waitingFor (node: Node): string {
    if (node.isRestarting) return this.#describeWait()
    if (this.#options === null || this.#state === null || node.core?.knownView !== null) return ''
    return `${node.waitingFor}. This node has known a cluster, and founds none until its whole directory is deleted`
  }

  get setAsides (): DamageRecord[] { return unexpired(this.#state?.setAsides ?? [], this.#host.env.wall()) }

  /** Durably clears the set-aside warnings, and returns their number. */
  async acknowledge (): Promise<number> {
    const { setAsides } = this
    if (this.#state === null || setAsides.length === 0) return 0
    await this.#save({ ...this.#state, setAsides: undefined }).catch((error: unknown) => {
      this.#state &&= { ...this.#state, setAsides }
      throw nonFatalError("Autopilot's state could not be stored", error)
    })
    return setAsides.length
  }

  get stats (): AutopilotStats | null {
    if (this.#options === null) return null
    return { members: this.#options.members, deadAfterMs: this.#options.deadAfterMs, actions: { ...this.#actions } }
  }

  uninstall (): void { this.#volume.uninstall?.() }

  /**
   * Opens the storage. Resolves with false if it must stay closed until autopilot has set its files aside, or freed
   * disk space.
   */
  async openStore (open: () => Promise<void>): Promise<boolean> {
    let isOpening = false
    try {
      const kind = await this.#interrupted()
      if (kind !== null) this.#reportSetAside(kind, await this.#setAside(kind), null)
      isOpening = true
      await open()
      return true
    } catch (error) {
      const reason = this.#reasonFor(error)
      // Damage to autopilot's own files is no reason to set the store aside.
      if (reason === null || (!isOpening && reason !== 'full')) throw this.#withDiskAdvice(error as Error)
      this.#openError = error
      return false
    }
  }

  async prepare (): Promise<void> {
    const damage = this.#openError
    this.#openError = null
    if (damage !== null) {
      throw damage instanceof ReplicatorError ? damage : storeError('The database could not be opened', damage)
    }
    // The database may have been opened before it was wrapped.
    try {
      const kind = await this.#interrupted()
      if (kind !== null) this.#reportSetAside(kind, await this.#whileDetached(() => this.#setAside(kind)), null)
      // The process crashed after a set-aside, but before reporting it.
      if (this.#state?.isUnreported === true) {
        this.#reportSetAside('damaged', this.#volume.kept?.('damaged') ?? null, null)
      }
    } catch (error) {
      throw storeError("Autopilot's files could not be read", error)
    }
  }

  /**
   * Implements `Restarter.restart()`. After a full disk, `hasRoom` checks whether the node can start without deleting
   * anything.
   */
  restart (run: Run, error: ReplicatorError, hasRoom?: () => Promise<boolean>): ReplicatorError | null {
    const { node } = run
    this.remember(node)
    const kind = this.#reasonFor(error)
    const cannotReopen = this.#options === null && !this.#host.interception().isDetached && !this.reopener.canReopen
    if (kind === null || cannotReopen) {
      this.#withDiskAdvice(error)
      return null
    }
    // Revoke trust in the data now, since a failed restart would replace this error.
    if (error.code === codes.corruption) this.#host.trust.revoke()
    this.#describeWait = () => 'autopilot is restarting this node'
    this.#restarting = this.#restart(run, kind, error, kind === 'full' ? hasRoom : undefined)
      .catch(async (cause: unknown) => {
        if (isFullDisk(cause) && !this.#canMakeRoom(cause)) {
          // The next node fails with this error, waits for space, and then finishes the interrupted work.
          this.#openError = storeError(FAILED, cause)
          if (await run.replaceNetwork() && !run.stopping) run.replaceNode(this.prepare())
          this.#openError = null
          return
        }
        await run.network.close()
        node.failPermanently(this.#withDiskAdvice(cause === error ? error : storeError(FAILED, cause)))
      })
      .finally(() => { this.#waiting.check() })
    const message = `Autopilot is restarting this node, because ${reasons[kind]}: try again, or use another node`
    return new ReplicatorError(codes.unreachable, message, { cause: error })
  }

  async release (): Promise<void> {
    this.#isReleasing = true
    await this.#restarting
    await this.#loading?.catch(() => {})
    await this.#saving
    this.#isReleasing = false
    this.#loading = null
    await this.#volume.unlock().catch((error: unknown) => {
      this.#host.onError(nonFatalError("Autopilot's lock could not be released", error))
    })
  }

  /** Deletes the remembered cluster when the replicator's records are purged. */
  async forget (): Promise<void> {
    if (await this.#isInUse()) await this.#volume.writeState(null)
  }

  hold (run: Run, isWrite: boolean): Promise<void> {
    return this.#waiting.hold(run, isWrite, () => this.#describeWait())
  }

  /** Stores what this node knows of its cluster, if that is new. */
  remember (node: Node): void {
    const { knownView, autopilot } = node.core ?? {}
    if (knownView == null || this.#options === null) return
    this.#wasMember ||= node.ready
    this.#saveInBackground({
      ...this.#state ?? emptyState,
      cluster: knownView.cluster,
      id: node.id,
      expulsions: autopilot?.expulsions ?? []
    })
  }

  /** A sentence to append to the message of a full disk, if set-aside data take room; else empty. */
  get fullDiskAdvice (): string {
    const path = this.#volume.kept?.('damaged')
    return path == null ? '' : `. The damaged data in ${path} take room: move them elsewhere, or delete them`
  }

  /** Emits an `autopilot` event for a membership action of the core. An expulsion is stored instead. */
  onEffect (node: Node, { action, member }: AutopilotEffect): void {
    if (action === 'expel') return this.remember(node)
    const messages = {
      join: 'this node has joined the cluster',
      replace: 'this node has taken the place of the member with its name',
      remove: `${member.name === '' ? member.id : quoted(member.name)} was removed, after being away for too long`,
      leave: 'this node has left the cluster, which has enough members without it',
      wait: node.core?.autopilot?.waitingFor ?? ''
    }
    this.#report({ action, member: { ...member }, message: messages[action] })
  }

  async #isInUse (): Promise<boolean> {
    return this.#options !== null || (await this.#volume.isInUse?.() ?? true)
  }

  async #interrupted (): Promise<AsideKind | null> {
    if (!await this.#isInUse()) return null
    await this.#load()
    return await this.#volume.interrupted()
  }

  /** Returns why autopilot should restart the node after this error; null if the failure needs an operator. */
  #reasonFor (error: unknown): RestartReason | null {
    // The next set-aside deletes this one, so only data that a cluster has may be set aside.
    if (damageIn(error)?.code === codes.corruption && this.#host.guard()?.isOnlyCopy === true) return null
    // An observer with a stale identity may share its database with a process that still runs.
    if (this.#options === null) return damageIn(error) !== null && !isStale(error) ? 'damaged' : null
    const state = this.#state
    if (state?.expulsions.some(({ id }) => id === state.id) === true) return null
    return kindOf(error) ?? (this.#canMakeRoom(error) ? 'full' : null)
  }

  #canMakeRoom (error: unknown): boolean { return isFullDisk(error) && this.#volume.kept?.('removed') != null }

  /**
   * Adds the path of set-aside damaged data to a full-disk error. They are evidence, so autopilot never deletes
   * them for space.
   */
  #withDiskAdvice<Failure extends Error> (error: Failure): Failure {
    if (isFullDisk(error)) error.message += this.fullDiskAdvice
    return error
  }

  #load (): Promise<void> {
    this.#loading ??= (async () => {
      await this.#volume.lock().catch(async (error: unknown) => {
        // Read the state anyway: it names the cluster that must be working before data are deleted for space.
        if (isFullDisk(error)) this.#state = await this.#volume.readState()
        throw error
      })
      this.#state = await this.#volume.readState()
    })().catch((error: unknown) => {
      this.#loading = null
      throw error
    })
    return this.#loading
  }

  async #save (state: AutopilotState, isForced = false): Promise<void> {
    if (!isForced && JSON.stringify(state) === JSON.stringify(this.#state)) return
    this.#state = state
    const saved = this.#saving.then(() => this.#retryOnShortage(() => this.#volume.writeState(state)))
    // The caller gets the error.
    this.#saving = saved.catch(() => {})
    await saved
  }

  #saveInBackground (state: AutopilotState): void {
    this.#save(state).catch((error: unknown) => {
      this.#host.onError(nonFatalError("Autopilot's state could not be stored", error))
    })
  }

  /** Waits until a restart is safe, and then replaces the node. Rejects with `error` if the node was expelled. */
  async #restart (
    run: Run, kind: RestartReason, error: ReplicatorError, hasRoom?: () => Promise<boolean>
  ): Promise<void> {
    // The node begins to shut down only after reporting its failure.
    await nextTurnOf(this.#host.env)
    await run.node.ended()
    if (this.#options === null) {
      await this.#retryOnShortage(() => this.#load())
      // An observer may have followed another cluster since it last stored one.
      const cluster = run.node.core?.knownView?.cluster ?? this.settings.cluster
      this.#state = { ...this.#state ?? emptyState, cluster, id: run.node.id }
    }
    const verdict = await this.#awaitVerdict(run, kind, error, hasRoom)
    if (verdict === 'expelled') throw error
    if (verdict === null) return
    if (kind === 'full') await this.#reopen(run, verdict !== 'room')
    else await this.#replaceData(kind, error)
    if (await run.replaceNetwork()) run.replaceNode(kind === 'full' ? this.prepare() : undefined)
  }

  /**
   * Reopens the store with all checks of a start, since a full disk may have hidden damage or an unfinished set-aside.
   */
  async #reopen (run: Run, makesRoom: boolean): Promise<void> {
    await this.#detach()
    if (makesRoom) await this.#retryOnShortage(() => this.#deleteRemoved())
    await this.#retryOnShortage(() => this.openStore(() => run.lock().then(() => this.reopener.open())))
  }

  /** If the disk is full, deletes `autopilot/removed` and retries `step`. */
  async #withRoom<Result> (step: () => Promise<Result>): Promise<Result> {
    try {
      return await step()
    } catch (error) {
      if (!this.#canMakeRoom(error)) throw error
      await this.#deleteRemoved()
      return await step()
    }
  }

  async #replaceData (kind: AsideKind, error: ReplicatorError): Promise<void> {
    // Persist this first: an emptied node must not found a cluster, and a resumed set-aside needs its cause.
    const state = { ...this.#knownState, pending: damageIn(error) ?? undefined }
    await this.#withRoom(() => this.#save(state, true))
    const path = await this.#whileDetached(() => this.#withRoom(() => this.#setAside(kind)))
    const needsRoom =
      kind === 'removed' && await this.#retryOnShortage(async () => this.#volume.hasRoomForCopy?.()) === false
    if (needsRoom) await this.#retryOnShortage(() => this.#deleteRemoved())
    this.#reportSetAside(kind, needsRoom ? null : path, error)
  }

  /**
   * Frees disk space by deleting the data that were set aside after this node's removal. This is safe only once a
   * majority has been seen to work without this node.
   */
  async #deleteRemoved (): Promise<void> {
    // LevelDB takes its lock before it writes, so a full disk shows that no other process has the lock.
    await this.#load().catch((error: unknown) => { if (!isFullDisk(error)) throw error })
    await this.#volume.deleteRemoved?.()
    this.#host.warn('the data in autopilot/removed were deleted, since the disk has no room for two copies')
    // Locking and saving may have failed while the disk was full.
    await this.#load()
    await this.#save(this.#knownState, true)
  }

  /** Autopilot's state, with the cluster id taken from the option `cluster` if none was stored or it is unreadable. */
  get #knownState (): AutopilotState {
    const state = this.#state ?? emptyState
    return { ...state, cluster: state.cluster || this.settings.cluster }
  }

  /** Probes the cluster until the node may restart, or is expelled. Returns null if the run stops first. */
  async #awaitVerdict (
    run: Run, kind: RestartReason, error: ReplicatorError, hasRoom?: () => Promise<boolean>
  ): Promise<'set-aside' | 'expelled' | 'room' | null> {
    if (!await run.replaceNetwork()) return null
    const { settings, settings: { name } } = this
    const { env, internals: { resolver }, addedPeers } = this.#host
    const state = this.#knownState
    const peers = [...settings.peers, ...addedPeers]
    const probe = new Probe({ network: run.network, settings, env, resolver, cluster: state.cluster, peers })
    const { statuses, expulsions } = probe
    let [last, since, isReported]: [RejoinVerdict | null, number, boolean] = [null, 0, false]
    let hadSuccessor = false
    const isObserver = this.#options === null
    const wasMember = this.#wasMember
    const facts = { kind, name, state, statuses, expulsions, isObserver, isStale: isStale(error), wasMember }
    const deadAfterMs = this.#options?.deadAfterMs ?? Infinity
    try {
      while (!run.stopping) {
        const successorAway = last === 'successor-away' ? (env.now() - since) / deadAfterMs : 0
        hadSuccessor ||= last === 'successor' && env.now() - since > 2 * settings.failureTimeoutMs
        const verdict = decideRejoin({ ...facts, successorAway, hadSuccessor, wall: env.wall() })
        if (verdict === 'set-aside' || verdict === 'expelled') return verdict
        // If all disks were full, no majority works until their nodes have started again.
        if (await hasRoom?.() === true) return 'room'
        if (verdict !== last) [last, since, isReported] = [verdict, env.now(), false]
        this.#describeWait = () => describeWait(verdict, error, probe.missing, isObserver)
        if (!isReported && env.now() - since >= REPORT_DELAY_MS) {
          isReported = true
          this.#report({ action: 'wait', member: { id: state.id, name }, message: this.#describeWait(), error })
        }
        await run.changed.until(() => run.stopping, { timeoutMs: POLL_MS })
      }
      return null
    } finally {
      probe.stop()
    }
  }

  /** Closes the storage, does `work`, and opens the storage again. */
  async #whileDetached<Result> (work: () => Promise<Result>): Promise<Result> {
    await this.#detach()
    const result = await this.#retryOnShortage(work)
    await this.#retryOnShortage(() => this.reopener.open())
    return result
  }

  async #detach (): Promise<void> {
    const { isDetached } = this.#host.interception()
    const close = (): Promise<void> => this.reopener.close()
    if (!isDetached) await this.#retryOnShortage(() => this.#volume.closeStore?.(close) ?? close())
    await this.#host.guard()?.settled()
  }

  #setAside (kind: AsideKind): Promise<string | null> {
    this.#host.trust.revoke()
    return this.#volume.setAside(kind, async () => {
      if (kind === 'damaged') await this.#save(withSetAside(this.#state ?? emptyState, this.#host.env.wall()), true)
    })
  }

  /**
   * Reports that data were set aside. `error` is the failure that caused it; null if an interrupted set-aside was
   * resumed.
   */
  #reportSetAside (kind: AsideKind, path: string | null, error: ReplicatorError | null): void {
    const record = kind === 'damaged' ? this.#state?.setAsides?.at(-1) : undefined
    const why = `${reasons[kind]}${record === undefined ? '' : ` (${record.code}: ${record.cause})`}`
    const where = path === null ? 'deleted' : `kept in ${path}`
    this.#report({
      action: 'set-aside',
      member: { id: this.#state?.id ?? '', name: this.settings.name },
      message: `this node joins again with a new copy, because ${why}; its old data are ${where}`,
      ...error === null ? {} : { error },
      ...path === null ? {} : { path }
    })
    if (this.#state?.isUnreported === true) this.#saveInBackground({ ...this.#state, isUnreported: undefined })
  }

  /** Retries `step` while descriptors or kernel memory are short, until the database closes. */
  #retryOnShortage<Result> (step: () => Promise<Result>): Promise<Result> {
    const when = (error: Error): boolean => isShortage(error) && !this.#isReleasing
    return retry(step, { when, pause: backoff(this.#host.env, POLL_MS, REPORT_DELAY_MS) })
  }

  #report (event: AutopilotEvent): void {
    this.#actions[event.action]++
    this.#host.onAction(event)
  }
}

const FAILED = 'Autopilot could not set the data of this node aside'

const reasons: Readonly<Record<RestartReason, string>> =
  { damaged: 'its data are damaged', removed: 'it was removed from its cluster', full: 'its disk is full' }

const isStale = (error: unknown): boolean => damageIn(error)?.code === codes.staleIdentity

function describeWait (
  verdict: RejoinVerdict, error: ReplicatorError, missing: readonly string[], isObserver: boolean
): string {
  const stopped = `this node has stopped (${error.code}), and keeps its data`
  if (verdict === 'too-soon') return `${stopped} until an hour after the last damage: check its disk`
  const unreached = missing.length === 0 ? '' : ` (not connected: ${missing.join(', ')})`
  if (verdict === 'unknown-cluster') {
    return `${stopped} until a cluster has a member with its name, or the option 'cluster' names one${unreached}`
  }
  if (verdict !== 'no-majority') {
    return `${stopped}: another node has taken its name, and has not been away for deadAfterMs`
  }
  const until = isObserver ? 'a live member answers' : 'a majority of its cluster works without them'
  const remedy = isStale(error) && !isObserver ? `. ${snapshotRemedy}` : ''
  return `${stopped} until ${until}${unreached}${remedy}`
}

/** Returns the directory of a root LevelDB, or null for other databases. */
function locationOf (db: AnyLevel): string | null {
  const { location } = db as { readonly location?: unknown }
  return privateApi(db).parent == null && isLevelDb(db) && typeof location === 'string' ? location : null
}

function volumeOf (db: AnyLevel, closesShared: boolean): Volume {
  const level = privateApi(db)
  if (level.parent == null && !db.supports.permanence) {
    const clear = level._clear.bind(level)
    return new MemoryVolume(() => clear({ reverse: false, limit: -1, keyEncoding: 'view' } as never))
  }
  const location = locationOf(db)
  if (location !== null) return new DirectoryVolume(db, location, closesShared)
  throw new ReplicatorError(
    codes.notSupported,
    "The option 'autopilot' needs a whole database, in a directory (classic-level) or in memory: " +
      'the data of a sublevel, or of another store, cannot be set aside'
  )
}
