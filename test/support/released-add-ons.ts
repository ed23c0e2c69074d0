/** How the scenes of a release, and the tests of their fixtures, set up exchanges, live copies and adapters. */
import { join } from 'node:path'
import { Keyv } from 'keyv5'
import type { Conflict, Exchange } from '../../lib/add-ons/exchange/index.ts'
import type { Copy } from '../../lib/add-ons/live/client/index.ts'
import type { Package } from './packages.ts'
import { archives, LONG_TTL_MS } from './released-fixtures.ts'
import type { Database, SceneNode } from './scene.ts'

export interface ConflictFacts {
  /** What `conflicts()` of the release listed, for each exchange. */
  conflicts: Array<Array<Conflict<string, string>>>
}

export interface MirroringFacts {
  /** What the copy held when it was closed. */
  entries: Array<[string, string]>
}

interface SiteOptions {
  site: string
  /** Holds the folders. */
  directory: string
  onError: (error: Error) => void
}

/** A plain and an encrypted exchange, each of the sublevel with its name. However old they get, no tombstone is due. */
export function startExchanges (
  { exchange }: Pick<Package, 'exchange'>, node: SceneNode, { site, directory, onError }: SiteOptions
): Array<Exchange<string, string>> {
  return archives.map(({ name, key }) => exchange(node, {
    name, site, db: node.db.sublevel(name), folder: join(directory, name), ...key && { key }, keepMs: 2 ** 42, intervalMs: 100, onError
  }))
}

/** The exchange of an eventual node. */
export function exchangeOf (node: SceneNode): Exchange<string, string> {
  return (node as SceneNode & { exchange: Exchange<string, string> }).exchange
}

type Site = Exchange<string, string>

/** The counters and sets of an eventual node. */
export function typesOf (node: SceneNode): { likes: ReturnType<Site['counters']>, tags: ReturnType<Site['sets']> } {
  const site = exchangeOf(node)
  return { likes: site.counters(node.db.sublevel('likes')), tags: site.sets(node.db.sublevel('tags')) }
}

export async function flushInTurn (...sites: Array<Array<Pick<Exchange<string, string>, 'flush'>>>): Promise<void> {
  for (const exchanges of sites) await Promise.all(exchanges.map((one) => one.flush()))
}

export async function conflictsOf (
  exchange: Pick<Exchange<string, string>, 'conflicts'>
): Promise<Array<Conflict<string, string>>> {
  const conflicts: Array<Conflict<string, string>> = []
  for await (const conflict of exchange.conflicts()) conflicts.push(conflict)
  return conflicts
}

export interface Mirrored {
  copy: Copy<string, string>
  /** The text of all responses so far. */
  received: () => string
  close: () => Promise<void>
}

/** Mirrors a range of the sublevel `todos` of the node into `local`, without a socket. */
export async function startMirror (
  server: Pick<Package, 'live'>, node: SceneNode, client: Pick<Package, 'mirror'>, local: Database
): Promise<Mirrored> {
  const streams = server.live(node, { secret: 'the secret of the live copies' })
  const scope = { user: 'ann', db: node.db.sublevel('todos'), lt: 'x' }
  const chunks: Uint8Array[] = []
  const copy = await client.mirror(local, 'http://127.0.0.1/live', {
    user: 'ann',
    async fetch (url, init) {
      const response = await streams.response(new Request(url, init), scope)
      const recorder = new TransformStream<Uint8Array, Uint8Array>({
        transform (chunk, controller) {
          chunks.push(chunk)
          controller.enqueue(chunk)
        }
      })
      return new Response(response.body?.pipeThrough(recorder), response)
    }
  })
  const close = async (): Promise<void> => {
    await copy.close()
    streams.close()
  }
  return { copy, received: () => Buffer.concat(chunks).toString(), close }
}

export interface Adapters {
  sessions: InstanceType<Package['SessionStore']>
  hits: InstanceType<Package['RateLimitStore']>
  cache: Keyv
}

/** Under their default names. Sessions and windows never end. */
export function createAdapters (
  { SessionStore, RateLimitStore, KeyvStore }: Pick<Package, 'SessionStore' | 'RateLimitStore' | 'KeyvStore'>,
  node: SceneNode
): Adapters {
  const hits = new RateLimitStore(node, { name: 'rate-limit' })
  hits.init({ windowMs: LONG_TTL_MS })
  const cache = new Keyv(new KeyvStore(node), { namespace: 'prices', throwOnErrors: true })
  return { sessions: new SessionStore(node, { ttlMs: LONG_TTL_MS }), hits, cache }
}

/** Keys that the adapters may have to escape or hash. */
export const adapterKeys: readonly string[] = ['plain', 'größer!/~%', '2001:db8::/56', 'long'.repeat(2000)]
