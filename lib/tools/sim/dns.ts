import type { Resolver } from '../../net/resolver.ts'
import type { SimProcess } from './process.ts'

/** The DNS server of all simulated machines. Changes take effect immediately. */
export class SimDns {
  /** The addresses of each name, or the error that its lookup fails with. Other names fail with ENOTFOUND. */
  readonly records = new Map<string, readonly string[] | Error>()
  /** The lookup latency for `dns` and `srv` peers. Answers reflect the records at query time. */
  delayMs = 1

  /** Resolves a host to its first address, or else to itself. */
  addressOf (host: string): string {
    const record = this.records.get(host)
    return record instanceof Error ? host : record?.[0] ?? host
  }

  resolverOf (process: SimProcess): Resolver {
    const addresses = async (name: string): Promise<string[]> => {
      const record = this.records.get(name) ?? Object.assign(new Error('ENOTFOUND'), { code: 'ENOTFOUND' })
      await new Promise<void>(resolve => { process.schedule(this.delayMs, 'resolves', resolve) })
      if (record instanceof Error) throw record
      return [...record]
    }
    return { addresses, services: async name => (await addresses(name)).map(host => ({ name: host, port: 1 })) }
  }
}
