/**
 * Detects a program that waits for its node before its HTTP server listens. Such a node becomes ready by dialling the
 * others, so each rolling restart works. Once all have stopped, each waits for another to listen, and none starts.
 */
import type { Server } from 'node:net'
import { sleep, backgroundTimers } from '../base/wait.ts'
import type { Kernel } from './kernel/kernel.ts'
import { kernelOf } from './kernel/kernel.ts'

/** A framework may need a moment between `attach()` and listening, for example to load its plugins. */
const GRACE_PERIOD_MS = 5000
const REMEDY = "the server's listen() before you await ready() or any other call of the database"
const HINT = `The server of attach() is not listening: call ${REMEDY}`
const WARNING = 'This node became ready before the other nodes could reach it. ' +
  `Call attach() and ${REMEDY}, or no node will start after all have stopped`

/** The replicators that have been attached to a server. */
const attached = new WeakSet<object>()

/** Watches a new attachment until its server listens, or the returned function is called. */
export function checkListenOrder (acceptor: object, server: Server): () => void {
  const kernel = kernelOf(acceptor)
  const isFirst = !attached.has(acceptor)
  attached.add(acceptor)
  // Nobody dials an observer, and an exchange does not wait for its callers.
  const isNode = kernel?.replicator === acceptor && kernel.settings.role !== 'observer'
  if (!isNode || !isFirst || kernel.hasOwnPort) return () => {}
  if (kernel.status === 'ready') warnOfEarlyReadiness(kernel)
  if (server.listening) return () => {}

  const watching = new AbortController()
  const stop = (): void => {
    server.off('listening', stop)
    kernel.setWaitingHint('')
    watching.abort()
  }
  server.once('listening', stop)
  kernel.setWaitingHint(HINT)
  // Both waits reject only when they are aborted.
  void Promise.allSettled([
    kernel.readyPosition(watching.signal).then(() => { warnOfEarlyReadiness(kernel) }),
    sleep(backgroundTimers(kernel.env), GRACE_PERIOD_MS, watching.signal).then(() => {
      if (kernel.status === 'notready') kernel.warn(kernel.waitingFor)
    })
  ])
  return stop
}

function warnOfEarlyReadiness (kernel: Kernel): void {
  if (kernel.members > 1 && !kernel.hasOwnPort) kernel.warn(WARNING)
}
