import { codes, ReplicatorError } from '../../base/errors.ts'
import type { BrowserStore } from '../../base/page/shared-store.ts'
import { browserStoreOf } from '../../base/page/shared-store.ts'
import { nextTurnOf } from '../../base/wait.ts'
import type { Node } from '../../node/node.ts'
import { fitRemedy } from '../../node/remedy.ts'
import type { logRepair } from '../../store/log-repair.ts'
import { storeError } from '../../store/store-error.ts'
import { WireError } from '../../wire/bytes.ts'
import { HeldCalls } from './held-calls.ts'
import { PageDirectory } from './page-directory.ts'
import type { RestartableRun, Restarter } from './restarter.ts'
import type { RestarterHost } from './shortage-restarter.ts'

const LOCK_LOST = 'this page was suspended, or has lost the lock of its database, ' +
  'and its node restarts as soon as no other tab or worker has that lock'
const LOG_DAMAGED = 'the log of this node is damaged, and begins anew'

type LogRepair = typeof logRepair

/**
 * Stops the node of a page that has lost the lock of its IndexedDB, and starts another when it has that lock again.
 * Another page may have used the store in between, so nothing in memory is kept. See `spec/pages.md`.
 */
export class PageRestarter implements Restarter {
  readonly reopener = null
  readonly directory: PageDirectory
  readonly #host: RestarterHost
  readonly #held: HeldCalls
  #logRepair: LogRepair | undefined
  /** The failed node that is being replaced, or was last, and a description of why. */
  #replaced: { readonly node: Node, readonly reason: string } | null = null
  #restarting: Promise<void> = Promise.resolve()
  /** Aborts when the run has ended. */
  #released = new AbortController()

  /** Creates a restarter if the database is in IndexedDB. */
  static of (host: RestarterHost, repair?: LogRepair): PageRestarter | undefined {
    const store = browserStoreOf(host.db)
    return store && new PageRestarter(host, store, repair)
  }

  private constructor (host: RestarterHost, store: BrowserStore, repair: LogRepair | undefined) {
    this.#host = host
    this.#held = new HeldCalls(host.env, host.settings)
    this.#logRepair = repair
    this.directory = new PageDirectory(store, host.db.prefixKey('', 'utf8', false), () => {
      host.node().fail(new ReplicatorError(codes.storeFailed, 'This page has lost the lock of its database'))
    })
  }

  async openStore (open: () => Promise<void>): Promise<boolean> {
    await open()
    return true
  }

  prepare (): Promise<void> | undefined {
    const repair = this.#logRepair
    return repair && this.directory.files().then(() => repair.check(this.#host.interception().store)).catch(error => {
      if (error instanceof ReplicatorError) throw error
      // Leave decoding errors to recovery, which distinguishes damage from a newer format.
      if (!(error instanceof WireError)) throw storeError('The log could not be read', error)
    })
  }

  restart (run: RestartableRun, error: ReplicatorError): ReplicatorError | null {
    const isDamaged = this.#logRepair !== undefined && (error.code === codes.logCorrupt || error.code === codes.logTorn)
    if (!isDamaged && !this.directory.isLost) return null
    const { node } = run
    const reason = isDamaged ? LOG_DAMAGED : LOCK_LOST
    this.#replaced = { node, reason }
    this.#restarting = this.#restart(run, node, isDamaged ? error : null)
      .catch((cause: unknown) => {
        if (run.stopping) return
        this.#replaced = null
        fitRemedy(cause, this.#host.settings)
        node.failPermanently(cause instanceof ReplicatorError ? cause : storeError('The node could not restart', cause))
      })
      .finally(() => { this.#held.check() })
    return new ReplicatorError(codes.storeFailed, `Try again: ${reason}`, { cause: error })
  }

  hold (run: RestartableRun, isWrite: boolean): Promise<void> {
    return this.#held.hold(run, isWrite, () => this.waitingFor(run.node))
  }

  waitingFor (node: Node): string {
    return this.#replaced?.node === node ? this.#replaced.reason : ''
  }

  async release (): Promise<void> {
    this.#released.abort()
    await this.#restarting
    this.#replaced = null
    this.#released = new AbortController()
  }

  async #restart (run: RestartableRun, node: Node, damage: ReplicatorError | null): Promise<void> {
    // The node begins to shut down only after reporting its failure.
    await nextTurnOf(this.#host.env)
    await node.ended()
    await this.directory.regain(this.#released.signal)
    if (damage !== null) await this.#repair(damage)
    if (await run.replaceNetwork()) run.replaceNode(this.prepare())
  }

  /** Repairs the log at most once. If the lock is lost meanwhile, the next start retries. */
  async #repair (damage: ReplicatorError): Promise<void> {
    try {
      if (await this.#logRepair?.restart(this.#host.interception().store) !== true) throw damage
    } catch (error) {
      if (this.directory.isLost) return
      throw error
    }
    this.#logRepair = undefined
    this.#host.warn(`${LOG_DAMAGED}. Its data are kept, and what it had not sent goes to its peers`)
  }
}
