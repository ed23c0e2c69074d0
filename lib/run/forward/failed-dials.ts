/**
 * Tells the status that this machine's callers cannot connect to a running program, as behind a firewall. Only real
 * callers show that, because a trial connection could disturb the program. So failures that span `GRACE_MS` stand
 * until the next success.
 */

/** Failures within a shorter time may be a full backlog, a reload, or an address that is tried before the right one. */
const GRACE_MS = 5000

export class FailedDials {
  /** By the index of the forward, the times of its first and its last failure since its last success. */
  readonly #failures = new Map<number, { readonly first: number, last: number }>()
  #runningTerm: string | null = null

  get isUnreachable (): boolean {
    return this.#failures.values().some(({ first, last }) => last - first >= GRACE_MS)
  }

  /** Null while no program is running, when dials are expected to fail. */
  setRunningTerm (term: string | null): void {
    if (term !== this.#runningTerm) this.#failures.clear()
    this.#runningTerm = term
  }

  onDialed (index: number, isConnected: boolean, now = performance.now()): void {
    if (isConnected) this.#failures.delete(index)
    else if (this.#runningTerm !== null) this.#failures.getOrInsert(index, { first: now, last: now }).last = now
  }
}
