/** The HTTP server of `quorum-level serve`. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import type { ReplicatorStats } from '../../../../index.ts'
import { EACH_HOST, withHost } from '../../../add-ons/monitor/others.ts'
import type { Endpoint } from './options.ts'

/** The process that had the directory before this one closes its monitor last. */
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

/** Members that use this node's port on other hosts are taken to use its monitor's port, too. */
export function monitorsOfPeers (
  { members, peers }: ReplicatorStats, own: Endpoint, monitor: Endpoint, scheme: string
): URL[] {
  // The others' monitors are then on their loopback interfaces.
  if (monitor.host !== own.host && /^(localhost$|127\.|::1$)/.test(monitor.host ?? '')) return []
  return peers.flatMap(({ id, address }) => members.includes(id) && address?.port === own.port
    ? withHost(new URL(`${scheme}://${EACH_HOST}:${monitor.port}`), address.host) ?? []
    : [])
}
