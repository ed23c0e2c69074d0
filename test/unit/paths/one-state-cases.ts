/** A member, an observer and a client, with a collection whose mark a transaction moves. */
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { monitor } from '../../../lib/add-ons/monitor/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { serve as listen, TOKEN } from '../../support/admin.ts'
import { collections } from '../../support/marked-reads.ts'
import { clients, secrets, Wire } from '../../support/served.ts'
import { defer, tempDirectory } from '../../support/toolkit.ts'

export interface Case {
  readonly kind: keyof typeof collections
  readonly count: number
  readonly itemBytes: number
  readonly hasSnapshots: boolean
  /** Runs only the reads that have a limit of items, because a slightly larger case runs the others. */
  readonly isAtLimit?: boolean
}

async function startNodes (t: Test, hasSnapshots: boolean) {
  async function newStore (): Promise<ClassicLevel> {
    const db = new ClassicLevel(await tempDirectory(t))
    Object.assign(db.supports, { explicitSnapshots: hasSnapshots })
    defer(t, () => db.close())
    return db
  }
  const patient = { failureTimeoutMs: 60_000, readTimeoutMs: 60_000, writeTimeoutMs: 60_000 }
  const options = { secret: secrets.members, durability: 'memory', ...patient } as const
  const address = { host: '127.0.0.1', port: 1 }
  const member = Replicator(await newStore(), { ...options, ...address })
  await member.ready()
  const links: Wire[] = []
  const observer = Replicator(await newStore(), {
    ...options,
    role: 'observer',
    peers: [address],
    transport: () => {
      links.push(new Wire(address.port, member.createServer()))
      return links.at(-1)!.client
    }
  })
  await observer.ready()
  serve(member, { clients })
  const client = connect({
    secret: secrets.all, transport: () => member.createServer(), timeoutMs: 60_000, failureTimeoutMs: 30_000
  })
  defer(t, () => client.close())
  const host = await listen(t, monitor(member, { adminToken: TOKEN }))
  async function post (route: string, body: object): Promise<string> {
    const request = { method: 'POST', headers: { 'quorum-level-token': TOKEN }, body: JSON.stringify(body) }
    const reply = await fetch(`http://${host}/admin/${route}`, request)
    if (!reply.ok) throw new Error(await reply.text())
    return await reply.text()
  }
  return { member, observer, client, links, post }
}

export async function startCase (t: Test, { kind, count, itemBytes, hasSnapshots }: Case) {
  const nodes = await startNodes(t, hasSnapshots)
  const { member, observer, post } = nodes
  const ids = Array.from({ length: count }, (_, i) => String(i).padStart(4, '0'))
  const collection = collections[kind]({ ids, padding: 'x'.repeat(itemBytes), post })
  const writer = collection.open(member)
  await writer.ready?.()
  const ends = [ids[0]!, ids.at(-1)!]
  for (let i = 0; i < count; i += 100) await collection.write(writer, member, ids.slice(i, i + 100), ends[0]!)
  await observer.sync()
  let moves = 0
  async function move (): Promise<void> {
    await collection.write(writer, member, ends, ends[++moves % 2]!)
    await observer.sync()
  }
  return { ...nodes, collection, move }
}

export function nameOf ({ kind, count, itemBytes, hasSnapshots }: Case): string {
  return `${count} ${kind} padded by ${itemBytes} bytes, ${hasSnapshots ? 'with' : 'without'} snapshots`
}
