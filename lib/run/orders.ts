/** How a supervisor follows the records of `quorum-level program`. See "Steering" in `spec/run.md`. */
import { queuedMembers } from '../add-ons/monitor/program.ts'
import type { ProgramRecords } from '../add-ons/monitor/program-records.ts'
import { parseMove, programKeys, UTF8 } from '../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../base/env.ts'
import { retry, sleep, withSignal } from '../base/wait.ts'
import type { Replicator } from '../factory.ts'
import { requireKernel } from '../replicator/kernel/kernel.ts'

export type Order = 'stop' | 'restart' | 'switchover'

/** The pause before a watch that an outage has failed begins again. */
const RETRY_MS = 200

export class Orders {
  readonly #replicator: Replicator<any>
  /** The term of the last switchover for which this machine has given up its turn. */
  #yielded: number | undefined

  constructor (replicator: Replicator<any>) { this.#replicator = replicator }

  /** Runs the term with this token. `halt` aborts at an order for it, and with `signal`. */
  async during<Result> (
    token: number, signal: AbortSignal, term: (halt: AbortSignal) => Promise<Result>
  ): Promise<{ result: Result, order: Order | null }> {
    const ordered = new AbortController()
    let order: Order | null = null
    const result = await withSignal([signal, ordered.signal], halt => {
      // These reject only when the term ends.
      Promise.race([this.untilStop(halt), this.#untilMove(token, halt)]).then(found => {
        order = found
        ordered.abort()
      }, () => {})
      return term(halt)
    })
    return { result, order }
  }

  async untilStop (signal: AbortSignal): Promise<Order> {
    await untilRecord(this.#replicator, programKeys.stop, text => text !== undefined, signal)
    return 'stop'
  }

  /**
   * Whether this machine, which has got the lock, must queue again behind the target of a switchover. It does so only
   * once, and only if the target is live and queued, so a target that has died delays nobody.
   */
  async yieldsTurn ({ move, term }: ProgramRecords): Promise<boolean> {
    if (move === null || move.term !== term?.token || move.term === this.#yielded) return false
    const queued = await queuedMembers(this.#replicator)
    const { live, peers } = this.#replicator.stats()
    const isWaiting = peers.some(({ id, name, connected }) =>
      name !== '' && name === move.to && connected && live.includes(id) && queued.includes(id))
    if (isWaiting) this.#yielded = move.term
    return isWaiting
  }

  async #untilMove (token: number, signal: AbortSignal): Promise<Order> {
    const isForTerm = (text = ''): boolean => parseMove(text).term === token
    const text = await untilRecord(this.#replicator, programKeys.move, isForTerm, signal)
    return parseMove(text ?? '').to === '' ? 'restart' : 'switchover'
  }
}

/**
 * Resolves with the record once it meets the condition. This needs no timer and no message, and a holder of the lock
 * already watches the log for its ticket.
 */
export async function untilRecord (
  replicator: Replicator<any>, key: string, condition: (text: string | undefined) => boolean, signal: AbortSignal
): Promise<string | undefined> {
  async function follow (done: AbortSignal): Promise<string | undefined> {
    const watch = requireKernel(replicator).watch([Buffer.from(key), Buffer.from(`${key}\0`)], done)
    for (;;) {
      await watch.next()
      const text = await replicator.db.get(key, UTF8) as string | undefined
      done.throwIfAborted()
      if (condition(text)) return text
    }
  }
  const pause = (): Promise<void> => sleep(realEnvironment, RETRY_MS, signal)
  return await retry(() => withSignal([signal], follow), { when: () => true, pause, signal })
}
