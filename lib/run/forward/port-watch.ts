/** Checks during a term that the program listens where its callers are led. */
import { hostname } from 'node:os'
import type { ForwardRecord } from '../../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../../base/env.ts'
import { sleep } from '../../base/wait.ts'
import type { Replicator } from '../../factory.ts'
import { isLocalHost } from '../../net/peer-address.ts'
import type { Log } from '../log.ts'
import { listeningOn } from './listeners.ts'
import { ownAddresses } from './own-addresses.ts'

/** The tables of a busy machine are long, so ports that are open are checked only at this interval. */
const OPEN_SECONDS = 10

interface PortWatch {
  readonly forwards: readonly ForwardRecord[]
  readonly replicator: Replicator<any>
  readonly hangSeconds: number
  readonly log: Log
  readonly onLoopbackOnly: (isSo: boolean) => void
}

/** Rejects if a port stays closed, or when `done` aborts. Resolves after `draining`, since the ports then close. */
export async function watchPorts (
  { forwards, replicator, hangSeconds, log, onLoopbackOnly }: PortWatch, draining: AbortSignal, done: AbortSignal
): Promise<void> {
  let closedSeconds = forwards.map(() => 0)
  let wasHidden = false
  for (let seconds = 1; ; seconds = closedSeconds.some(Boolean) ? 1 : OPEN_SECONDS) {
    await sleep(realEnvironment, 1000 * seconds, done)
    // Without descriptors, nothing is known.
    const states = await listeningOn(forwards.map(({ target }) => target)).catch(() => null)
    if (draining.aborted) return
    closedSeconds = closedSeconds.map((count, i) => states?.[i] === 'closed' ? count + 1 : 0)
    const closed = forwards.find((_, i) => (closedSeconds[i] as number) >= hangSeconds)
    if (closed !== undefined) {
      throw new Error(
        `It has not listened on port ${closed.target} for ${hangSeconds} s. Check --forward, or if it needs longer ` +
          'to start, raise --hang-timeout'
      )
    }
    const hidden = forwards.find(({ isLoopback }, i) =>
      states?.[i] === 'loopback' && (!isLoopback || hasOtherMachines(replicator)))
    const isHidden = hidden !== undefined
    if (states === null || isHidden === wasHidden) continue
    wasHidden = isHidden
    onLoopbackOnly(isHidden)
    if (!isHidden) continue
    const message = `The program listens on port ${hidden.target} only on loopback, so callers from other machines ` +
      'cannot reach it. Have it listen on 0.0.0.0 or ::, behind a firewall'
    log.write('warn', message, { event: 'loopback-only' })
  }
}

function hasOtherMachines (replicator: Replicator<any>): boolean {
  const { members, peers } = replicator.stats()
  const own = [hostname(), ...ownAddresses()]
  return peers.some(({ id, address }) =>
    members.includes(id) && address !== null && !isLocalHost(address.host) && !own.includes(address.host))
}
