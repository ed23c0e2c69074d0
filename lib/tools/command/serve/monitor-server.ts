/** The HTTP server of `quorum-level serve`. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import type { ReplicatorStats } from '../../../../index.ts'
import { EACH_HOST, withHost } from '../../../add-ons/monitor/others.ts'
import type { Endpoint } from './options.ts'

/** A busy port is retried, because the previous process closes its monitor last. */
const BUSY_TRIES = 20
const BUSY_PAUSE_MS = 100

export async function listenForHttp (createServer: () => Server, endpoint: Endpoint): Promise<Server> {
  for (let tries = 1; ; tries++) {
    const server = createServer().listen({ ...endpoint, exclusive: true })
    try {
      await once(server, 'listening')
      return server
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code !== 'EADDRINUSE' || tries === BUSY_TRIES) throw new Error(`${message}. Choose another --monitor, or off`)
      await delay(BUSY_PAUSE_MS)
    }
  }
}

/** Guesses the peers' monitor URLs: members with this node's port presumably share its monitor port. */
export function monitorsOfPeers (
  { members, peers }: ReplicatorStats, own: Endpoint, monitor: Endpoint, scheme: string
): URL[] {
  // If this monitor is loopback-only, the peers' presumably are too.
  if (monitor.host !== own.host && /^(localhost$|127\.|::1$)/.test(monitor.host ?? '')) return []
  return peers.flatMap(({ id, address }) => members.includes(id) && address?.port === own.port
    ? withHost(new URL(`${scheme}://${EACH_HOST}:${monitor.port}`), address.host) ?? []
    : [])
}
