import dns from 'node:dns'
import { Resolver as DnsClient } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import type { SearchList } from './search-list.ts'
import { namesFor, readSearchList } from './search-list.ts'

/** How names become addresses. Both reject if the name leads nowhere. */
export interface Resolver {
  /** All addresses of a host, of both families if this machine has both. */
  addresses (name: string): Promise<string[]>
  /** The targets of the SRV records of a service. Once `signal` aborts, nobody needs them any more. */
  services (name: string, signal: AbortSignal): Promise<Array<{ name: string, port: number }>>
}

// As for sockets: where there is no IPv6, say, its addresses would be dialled in vain for ever. Windows would not find
// `localhost` then, where there is no network.
const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG

/**
 * As the system resolves names, and as it is set up now: its servers and search domains may change while this process
 * runs.
 */
export const systemResolver: Resolver = {
  addresses: async (name) => (await dns.promises.lookup(name, { all: true, hints })).map(({ address }) => address),
  services: async (name, signal) => {
    const list = await searchList()
    signal.throwIfAborted()
    const client = newClient()
    // Where no server answers, it would keep the process alive for half a minute.
    signal.addEventListener('abort', () => { client.cancel() })
    return await findServices(name, list, client)
  }
}

/**
 * Asks for the name in each search domain, as the system does for hosts. Rejects with what was wrong with the name
 * itself, or with a server.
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
      // A server refuses what is in none of its zones, as search domains often are.
      const isUncertain = code === 'ESERVFAIL' || code === 'EREFUSED'
      if (code !== 'ENOTFOUND' && code !== 'ENODATA' && !isUncertain) throw error
      // The name may be in the domain whose server has failed, whatever was said of the others.
      if (code === 'ESERVFAIL') failure = error
      else if (candidate === name || isUncertain) failure ??= error
    }
  }
  throw failure
}

const firstServers = String(new DnsClient().getServers())

/** Node.js reads the servers of the system when it makes a client, and never again. */
function newClient (): DnsClient {
  const client = new DnsClient()
  // Imported by its name, it would be that of before.
  const servers = dns.getServers()
  // Others than those of the system: the program has called dns.setServers().
  if (String(servers) !== firstServers) client.setServers(servers)
  return client
}

async function searchList (): Promise<SearchList> {
  // Not every system has that file.
  return readSearchList(await readFile('/etc/resolv.conf', 'utf8').catch(() => ''))
}
