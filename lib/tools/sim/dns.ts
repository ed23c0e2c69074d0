import type { Resolver } from '../../net/resolver.ts'
import type { SimProcess } from './process.ts'

/** The DNS server of all simulated machines. Changes take effect at once. */
export class SimDns {
  /** The addresses of each name, or the error that its lookup fails with. Other names fail with ENOTFOUND. */
  readonly records = new Map<string, readonly string[] | Error>()
  /** How long the lookup of a `dns` or `srv` peer takes. The answer is that of the moment of the query. */
  delayMs = 1

  /** Where a dial of this host goes: to the first address of a name, else to the host itself. */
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
