/**
 * Tells the status that this machine's callers cannot connect to a running program, as behind a firewall. Only real
 * callers show that, because a trial connection could disturb the program. So a failure stands until the next success.
 */

/** A shorter failure may be a full backlog, or an address that is tried before the right one. */
const GRACE_MS = 5000

export class FailedDials {
  /** By the index of the forward, the time of its first failure since its last success. */
  readonly #since = new Map<number, number>()
  #runningTerm: string | null = null

  get isUnreachable (): boolean {
    return this.#since.values().some(since => performance.now() - since >= GRACE_MS)
  }

  /** Null while no program is running, when dials are expected to fail. */
  setRunningTerm (term: string | null): void {
    if (term !== this.#runningTerm) this.#since.clear()
    this.#runningTerm = term
  }

  onDialed (index: number, isConnected: boolean): void {
    if (isConnected) this.#since.delete(index)
    else if (this.#runningTerm !== null) this.#since.getOrInsert(index, performance.now())
  }
}
