import dns from 'node:dns'
import { Resolver as DnsClient } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import type { SearchList } from './search-list.ts'
import { namesFor, readSearchList } from './search-list.ts'

/** DNS lookups. Both methods reject if the name has no records. */
export interface Resolver {
  /** All addresses of a host, of both families if this machine has both. */
  addresses (name: string): Promise<string[]>
  /** Returns the targets of a service's SRV records. `signal` cancels the query. */
  services (name: string, signal: AbortSignal): Promise<Array<{ name: string, port: number }>>
}

// Like sockets, skip address families that this machine lacks, whose dials would always fail. Not on Windows, which
// would then not resolve `localhost` offline.
const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG

/** Uses the system's current DNS settings, because servers and search domains may change while the process runs. */
export const systemResolver: Resolver = {
  addresses: async (name) => (await dns.promises.lookup(name, { all: true, hints })).map(({ address }) => address),
  services: async (name, signal) => {
    const list = await searchList()
    signal.throwIfAborted()
    const client = newClient()
    // An unanswered query would keep the process alive for half a minute.
    signal.addEventListener('abort', () => { client.cancel() })
    return await findServices(name, list, client)
  }
}

/**
 * Queries the name in each search domain, as the system does for hosts. If none is found, rejects with a DNS server's
 * failure or the error for the unqualified name.
 */
export async function findServices (
  name: string, list: SearchList, client: Pick<DnsClient, 'resolveSrv'>
): Promise<Array<{ name: string, port: number }>> {
  let failure: unknown
  for (const candidate of namesFor(name, list)) {
    try {
      return await client.resolveSrv(candidate)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      // A server refuses names outside its zones, which is common for search domains.
      const isUncertain = code === 'ESERVFAIL' || code === 'EREFUSED'
      if (code !== 'ENOTFOUND' && code !== 'ENODATA' && !isUncertain) throw error
      // SERVFAIL takes precedence, because the name may exist in the failed server's domain.
      if (code === 'ESERVFAIL') failure = error
      else if (candidate === name || isUncertain) failure ??= error
    }
  }
  throw failure
}

const firstServers = String(new DnsClient().getServers())

/** Node.js reads the system's DNS servers only when it creates a client. */
function newClient (): DnsClient {
  const client = new DnsClient()
  // A named import of `getServers` would miss a later `setServers()`.
  const servers = dns.getServers()
  // A difference means that the program has called `dns.setServers()`.
  if (String(servers) !== firstServers) client.setServers(servers)
  return client
}

async function searchList (): Promise<SearchList> {
  // Not every system has that file.
  return readSearchList(await readFile('/etc/resolv.conf', 'utf8').catch(() => ''))
}
