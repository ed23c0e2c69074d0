import fs from 'node:fs'
import { devNull } from 'node:os'
import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { isShortage } from '../../base/shortage.ts'
import { nextTurnOf } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import { batchesOf } from '../../database/batches.ts'
import type { Interception } from '../../database/intercept.ts'
import { privateApi, rootOf } from '../../database/private-api.ts'
import type { Node } from '../../node/node.ts'
import { storeError } from '../../store/store-error.ts'
import { HeldCalls } from './held-calls.ts'
import type { Restarter, RestartableRun } from './restarter.ts'
import { StoreGuard } from './store-guard.ts'

const PAUSE_MS = { first: 50, max: 2000 }
/** A restart waits for this many free descriptors: LevelDB skips a write-ahead log that it cannot open. */
const SPARE_DESCRIPTORS = 32

/** Autopilot, as this needs it. */
interface StoreReplacer extends Restarter {
  remember (node: Node): void
  closeResources (): Promise<void>
  openStore (open: () => Promise<void>): Promise<boolean>
}

export interface RestarterHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly settings: Settings
  /** Gets the failures that are no shortage. */
  readonly autopilot: StoreReplacer | null
  interception (): Interception
  warn (message: string): void
}

/**
 * Replaces a node that has failed for a shortage, such as of file descriptors, as soon as that has passed. Every
 * failure of a node comes here, so no part has to resume its own work. See `spec/storage.md`, "Shortages".
 */
export class ShortageRestarter implements Restarter {
  readonly #host: RestarterHost
  readonly #held: HeldCalls
  /** Null if autopilot has one, or the storage is not one that could be reopened. */
  readonly #guard: StoreGuard | null
  /** The node that is being replaced, or was last, and why. */
  #replaced: { readonly node: Node, readonly reason: string } | null = null
  #restarting: Promise<void> = Promise.resolve()
  #pauseMs = PAUSE_MS.first

  /** Before the database is intercepted. */
  constructor (host: RestarterHost) {
    const { db, autopilot } = host
    this.#host = host
    this.#held = new HeldCalls(host.env, host.settings)
    // The interception refuses any other object, and says why.
    const isRoot = db instanceof AbstractLevel && privateApi(db).parent == null
    const isLevelDb = isRoot && db.supports.additionalMethods['compactRange'] === true
    this.#guard = autopilot === null && isLevelDb ? new StoreGuard(db, () => host.interception().isDetached) : null
  }

  uninstall (): void { (this.#guard ?? this.#host.autopilot)?.uninstall() }

  prepare (): Promise<void> | undefined { return this.#host.autopilot?.prepare() }

  restart (run: RestartableRun, error: ReplicatorError): ReplicatorError | null {
    if (error.code !== codes.storeFailed || !isShortage(error)) return this.#host.autopilot?.restart(run, error) ?? null
    if (this.#needsReopening && !this.#canReopen) return null
    const { node } = run
    const cause = rootCause(error)
    const reason = `this node restarts when a shortage of the system has passed (${cause.message})`
    // A start that fails again belongs to the same shortage.
    if (this.#replaced === null || node.core !== null) {
      this.#pauseMs = PAUSE_MS.first
      this.#host.warn(`${reason}. Nothing is lost. If this recurs, see ulimit -n`)
    }
    this.#replaced = { node, reason }
    this.#host.autopilot?.remember(node)
    this.#restarting = this.#restart(run, node, error)
      .catch(async (cause: unknown) => {
        await run.network.close()
        this.#replaced = null
        node.failForGood(cause instanceof ReplicatorError ? cause : storeError('The node could not restart', cause))
      })
      .finally(() => { this.#held.check() })
    return new ReplicatorError(codes.unreachable, `Try again, or use another node: ${reason}`, { cause })
  }

  hold (run: RestartableRun, isWrite: boolean): Promise<void> | undefined {
    if (this.#replaced?.node !== run.node) return this.#host.autopilot?.hold(run, isWrite)
    const { reason } = this.#replaced
    return this.#held.hold(run, isWrite, () => reason)
  }

  waitingFor (node: Node): string {
    return this.#replaced?.node === node ? this.#replaced.reason : this.#host.autopilot?.waitingFor(node) ?? ''
  }

  async release (): Promise<void> {
    await this.#restarting
    await this.#host.autopilot?.release()
  }

  /** After a failed write, LevelDB may refuse all later ones until it is reopened. */
  get #needsReopening (): boolean {
    return batchesOf(rootOf(privateApi(this.#host.db))).failure !== null
  }

  get #canReopen (): boolean {
    const { isOpenedHere, store } = this.#host.interception()
    return (this.#guard ?? this.#host.autopilot) !== null && isOpenedHere && store.flushes && !store.isShared
  }

  async #restart (run: RestartableRun, node: Node, error: ReplicatorError): Promise<void> {
    // The node ends when its failure has been reported.
    await nextTurnOf(this.#host.env)
    await node.ended()
    // What was under way may have failed for another reason, such as an fsync.
    const final = node.laterFailures.find(later => later.code !== codes.closed && !isShortage(later))
    if (final !== undefined) throw final
    if (this.#needsReopening && !this.#canReopen) throw error
    while (!await run.changed.until(() => run.stopping, { timeoutMs: this.#pauseMs })) {
      this.#pauseMs = Math.min(PAUSE_MS.max, 2 * this.#pauseMs)
      try {
        assertSpareDescriptors()
        if (this.#needsReopening || this.#host.interception().isDetached) await this.#reopen(run)
        if (await run.replaceNetwork() && !run.stopping) run.replaceNode(this.prepare())
        return
      } catch (cause) {
        if (!isShortage(cause)) throw cause
      }
    }
  }

  async #reopen (run: RestartableRun): Promise<void> {
    const { autopilot } = this.#host
    const interception = this.#host.interception()
    await interception.detach(async () => { await (this.#guard ?? autopilot)?.closeResources() })
    const attach = async (): Promise<void> => {
      await run.lock()
      await interception.attach()
    }
    await (autopilot?.openStore(attach) ?? attach())
  }
}

/** Throws the system's error if it is a shortage. Any other, as in a sandbox, says nothing about descriptors. */
function assertSpareDescriptors (): void {
  const opened: number[] = []
  try {
    while (opened.length < SPARE_DESCRIPTORS) opened.push(fs.openSync(devNull, 'r'))
  } catch (error) {
    if (isShortage(error)) throw error
  } finally {
    for (const fd of opened) fs.closeSync(fd)
  }
}

function rootCause (error: Error): Error {
  return error.cause instanceof Error ? rootCause(error.cause) : error
}
