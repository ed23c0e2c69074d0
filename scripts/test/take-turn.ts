/**
 * Several runs of the tests on one machine share it: together they have no more jobs at work than one run alone, but
 * for one.
 */
import { availableParallelism } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { claimPort } from '../../examples/cluster/free-ports.ts'

const turns = 2 * availableParallelism() + 1
/** A turn is a port, below those that tests get. The system ends it with its process. */
const lowest = 10_000
const pauseMs = 500
/** Not worth a word before. */
const patienceMs = 10_000

/** Resolves when a job may begin, with what ends its turn. */
export async function takeTurn (job: string): Promise<() => void> {
  const started = performance.now()
  let isTold = false
  while (true) {
    for (let turn = 0; turn < turns; turn++) {
      const claim = await claimPort(lowest + turn)
      if (claim !== null) return () => { claim.close() }
    }
    if (!isTold && performance.now() - started > patienceMs) {
      isTold = true
      console.log(`${job} waits for other runs of the tests on this machine`)
    }
    await delay(pauseMs)
  }
}
