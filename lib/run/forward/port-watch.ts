/** Checks during a term that the program listens where its callers are led. */
import { hostname } from 'node:os'
import { LOOPBACK_ONLY } from '../../add-ons/monitor/program.ts'
import type { ForwardRecord } from '../../add-ons/monitor/program-records.ts'
import type { Replicator } from '../../factory.ts'
import { isLocalHost } from '../../net/peer-address.ts'
import { AwakeClock } from '../awake-clock.ts'
import type { Log } from '../log.ts'
import { IF_SLOW, ProgramFailure } from '../program-failure.ts'
import type { Listening } from './listeners.ts'
import { listeningOn } from './listeners.ts'
import { ownAddresses } from './own-addresses.ts'

/** The tables of a busy machine are long, so they are read often only until all ports have been open for a while. */
const OFTEN_MS = 250
const RARELY_MS = 10_000
const SETTLED_MS = 5000

export interface Ports {
  /** Null if all callers can reach the program, or if this system does not show its ports. */
  readonly problem: string | null
  /** Whether some callers cannot, because it listens only on loopback. */
  readonly isLoopbackOnly: boolean
}

export interface PortWatch {
  readonly replicator: Replicator<any>
  readonly hangSeconds: number
  readonly log: Log
  readonly onPorts: (ports: Ports) => void
}

/** Rejects if a port stays closed, or when `done` aborts. */
export async function watchPorts (
  forwards: readonly ForwardRecord[], { replicator, hangSeconds, log, onPorts }: PortWatch, done: AbortSignal
): Promise<never> {
  const clock = new AwakeClock()
  /** The time of the first of the latest checks that found a port closed; null while all are open. */
  let closedAt: number | null = 0
  let lastClosedAt = 0
  let wasHidden = false
  for (;;) {
    await clock.sleep(clock.ms - lastClosedAt < SETTLED_MS ? OFTEN_MS : RARELY_MS, done)
    let states: Listening[] | null
    try {
      states = await listeningOn(forwards.map(({ target }) => target))
    } catch {
      // Without descriptors, nothing is known.
      continue
    }
    done.throwIfAborted()
    const closed = forwards.find((_, i) => states?.[i] === 'closed')
    if (closed !== undefined) {
      closedAt ??= clock.ms
      lastClosedAt = clock.ms
      onPorts({ problem: `Its port ${closed.target} is closed`, isLoopbackOnly: false })
      if (clock.ms - closedAt < 1000 * hangSeconds) continue
      const failure = `it has not listened on port ${closed.target} for ${hangSeconds} s`
      throw new ProgramFailure(`${failure}. Check --forward, or ${IF_SLOW}`)
    }
    closedAt = null
    const hidden = forwards.find(({ isLoopback }, i) =>
      states?.[i] === 'loopback' && (!isLoopback || hasOtherMachines(replicator)))
    if (hidden !== undefined && !wasHidden) {
      const message = `The program listens on port ${hidden.target} only on loopback, so callers from other machines ` +
        'cannot reach it. Have it listen on 0.0.0.0 or ::, behind a firewall'
      log.write('warn', message, { event: 'loopback-only' })
    }
    wasHidden = hidden !== undefined
    onPorts({ problem: wasHidden ? LOOPBACK_ONLY : null, isLoopbackOnly: wasHidden })
  }
}

function hasOtherMachines (replicator: Replicator<any>): boolean {
  const { members, peers } = replicator.stats()
  const own = [hostname(), ...ownAddresses()]
  return peers.some(({ id, address }) =>
    members.includes(id) && address !== null && !isLocalHost(address.host) && !own.includes(address.host))
}
