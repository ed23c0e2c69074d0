/**
 * When all machines are stopped together, the program's last writes still need a majority. So the active machine
 * announces its stop, and the others keep their nodes open until it is over.
 */
import { parseTerm, programKeys, UTF8 } from '../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../base/env.ts'
import { onAbort, sleep } from '../base/wait.ts'
import type { Kernel } from '../replicator/kernel/kernel.ts'
import { DRAIN_MAX_MS } from './term.ts'

/** An ephemeral key, so it ends with its node. */
const STOPPING_KEY = '!quorum-level.stop!program'
/** Signals that reach the machines within this time count as one stop of all. */
const TOGETHER_MS = 1000
const POLL_MS = 50

/** Runs a term. The key exists from `stop` until the term has ended. */
export async function announcingStop<Result> (
  kernel: Kernel, stop: AbortSignal, term: () => Promise<Result>
): Promise<Result> {
  let announced: Promise<void> | undefined
  const unlisten = onAbort(stop, () => {
    // A cluster that cannot write this key cannot take the program's writes either, which the term reports.
    if (kernel.members > 1) announced = kernel.db.put(STOPPING_KEY, '', { ephemeral: true }).catch(() => {})
  })
  try {
    return await term()
  } finally {
    unlisten()
    // The release of the lock does not wait for this. If it fails, the key ends with the node.
    announced?.then(() => kernel.db.del(STOPPING_KEY)).catch(() => {})
  }
}

export async function untilProgramHasStopped (kernel: Kernel): Promise<void> {
  if (kernel.status !== 'ready' || kernel.members <= 1) return
  const { stopMs } = parseTerm(kernel.db.getSync(programKeys.term, UTF8) as string | undefined ?? '')
  const deadline = performance.now() + TOGETHER_MS + DRAIN_MAX_MS + stopMs
  await sleep(realEnvironment, TOGETHER_MS)
  // A consistent read would wait for the members that have left meanwhile.
  while (performance.now() < deadline && kernel.db.status === 'open' && kernel.db.getSync(STOPPING_KEY) !== undefined) {
    await sleep(realEnvironment, POLL_MS)
  }
}
