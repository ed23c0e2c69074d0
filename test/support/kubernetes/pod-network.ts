/**
 * Preloaded into the process of a pod, in place of a network namespace and the cluster's DNS. "All interfaces" become
 * the pod's loopback address, and names come only from the stand-in kubelet's file.
 */
import dns from 'node:dns'
import { readFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { isIP, Server } from 'node:net'
import type { ListenOptions } from 'node:net'

const { STAND_IN_IP = '', STAND_IN_NAMES = '' } = process.env

async function lookup (name: string, options?: dns.LookupOptions): Promise<dns.LookupAddress | dns.LookupAddress[]> {
  const names: Record<string, string[]> = JSON.parse(readFileSync(STAND_IN_NAMES, 'utf8'))
  const all = (isIP(name) === 4 ? [name] : names[name] ?? []).map(address => ({ address, family: 4 }))
  if (all[0] === undefined) throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), { code: 'ENOTFOUND' })
  return options?.all === true ? all : all[0]
}

type Callback = (error: Error | null, address?: string | dns.LookupAddress[], family?: number) => void

Object.assign(dns.promises, { lookup })
Object.assign(dns, {
  lookup (name: string, ...rest: [Callback] | [dns.LookupOptions, Callback]) {
    const [options, callback] = rest.length === 1 ? [undefined, rest[0]] : rest
    lookup(name, options).then(found => {
      if (Array.isArray(found)) callback(null, found)
      else callback(null, found.address, found.family)
    }, callback)
  }
})

const listen: (options: ListenOptions, callback?: () => void) => Server = Server.prototype.listen
Object.assign(Server.prototype, {
  listen (this: Server, where: ListenOptions | number | string, ...rest: unknown[]) {
    const options = typeof where === 'object' ? where : Number.isNaN(Number(where)) ? { path: String(where) } : { port: Number(where) }
    return listen.call(this, { ...options, host: STAND_IN_IP }, rest.find(one => typeof one === 'function') as () => void)
  }
})

// A pod's program listens on 127.0.0.1 in place of all interfaces, so the table of ports shows the latter.
const { readFile } = fs
Object.assign(fs, {
  async readFile (...words: Parameters<typeof readFile>) {
    const content = await readFile(...words)
    return words[0] === '/proc/net/tcp' ? String(content).replaceAll(/: (0100007F|7F000001):/g, ': 00000000:') : content
  }
})
syncBuiltinESMExports()
