/** How the scenes of a release, and the tests of their fixtures, interrupt the large deltas of exchanges. */
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import type { Folder } from '../../lib/add-ons/folders/folder.ts'
import { DirectoryFolder } from '../../lib/add-ons/folders/folder.ts'
import type { Exchange, ExchangeOptions } from '../../lib/add-ons/exchange/index.ts'
import { duplexPair, PairEnd } from '../../lib/net/duplex-pair.ts'
import type { Package } from './packages.ts'
import type { Scene, SceneNode } from './scene.ts'
import { showLoopback } from './wires.ts'

/** Two such values do not fit into one piece of a delta. */
export const PIECE_BYTES = 600_000
/** The number of pieces that `writeLarge()` causes. */
export const PIECES = 6

export interface UploadingFacts {
  /** The files that the delta in the spool has in the folder. */
  pieces: string[]
}

export interface DownloadingFacts {
  /** When the scene ended. Interrupted deltas are kept for seven days. */
  time: number
}

type Site = Exchange<string, string>

/** Sites of one node each. However old they get, no tombstone is due. */
export function startSite (
  { exchange }: Pick<Package, 'exchange'>, node: SceneNode, options: ExchangeOptions<string, string>
): Site {
  return exchange(node, { db: node.db, site: node.stats().name, keepMs: 2 ** 42, ...options })
}

export function largeEntries (prefix: string): Array<[string, string]> {
  return Array.from({ length: PIECES }, (_, i) => [`${prefix}-${i}`, String(i).repeat(PIECE_BYTES)])
}

export async function writeLarge (node: SceneNode, prefix: string): Promise<void> {
  await node.db.batch(largeEntries(prefix).map(([key, value]) => ({ type: 'put', key, value })))
}

/** The folder of a scene. It notes the files that are created in it, and fails after `filesMax` of them. */
export function limitedFolder ({ directory }: Scene, filesMax = Infinity): { folder: Folder, created: string[] } {
  const files = new DirectoryFolder(join(directory, 'folder'))
  const created: string[] = []
  const reach = async (): Promise<Folder> => {
    if (created.length >= filesMax) throw Object.assign(new Error('The folder is gone'), { code: 'ENOTCONN' })
    return files
  }
  const folder: Folder = {
    list: async () => await (await reach()).list(),
    read: async (name) => await (await reach()).read(name),
    delete: async (name) => { await (await reach()).delete(name) },
    async create (name, bytes) {
      await reach()
      created.push(name)
      await files.create(name, bytes)
    }
  }
  return { folder, created }
}

/** A connection that carries at most `piecesMax` large pieces and half of the next one, and then nothing more. */
export class LimitedLink {
  /** From the sender. */
  bytes = 0
  readonly #bytesMax: number
  readonly #end: Duplex

  constructor (sender: Site, piecesMax = Infinity) {
    this.#bytesMax = (piecesMax + 0.5) * PIECE_BYTES
    const passes = (chunk: Uint8Array): Uint8Array => {
      const part = chunk.subarray(0, Math.max(0, Math.min(chunk.length, this.#bytesMax - this.bytes)))
      this.bytes += part.length
      return part
    }
    const [near, far] = duplexPair(class extends PairEnd {
      override receive (...[chunk, callback]: Parameters<PairEnd['receive']>): void {
        const part = this === near ? passes(chunk) : chunk
        if (part.length > 0) super.receive(part, callback)
      }
    })
    for (const end of [near, far]) end.on('error', () => {})
    showLoopback(far)
    const server = sender.createServer()
    server.pipe(far).pipe(server)
    this.#end = near
  }

  /** The options with which the receiver dials it. */
  get options (): Pick<ExchangeOptions<string, string>, 'peers' | 'transport'> {
    return { peers: [{ host: 'sender', port: 3000 }], transport: () => this.#end }
  }

  /** How many large pieces it has carried. */
  get pieces (): number { return Math.floor(this.bytes / PIECE_BYTES) }
}

interface StorageIterator {
  _next: () => Promise<[Buffer] | undefined>
  close: () => Promise<void>
}

/** How many records of one kind the exchange of this node has stored: see "Records" in `spec/exchange.md`. */
export async function countRecords (node: SceneNode, kind: 'p' | 'g' | 'u' | 'c'): Promise<number> {
  await node.sync()
  // The wrapped database hides these keys, so they are read from its storage.
  const options = { keyEncoding: 'buffer', valueEncoding: 'buffer', keys: true, values: false, limit: -1 }
  const iterator: StorageIterator = Object.getPrototypeOf(node.db)._iterator.call(node.db, options)
  const keys: string[] = []
  for (let entry; (entry = await iterator._next()) !== undefined;) keys.push(entry[0].toString('latin1'))
  await iterator.close()
  return keys.filter((key) => new RegExp(`\\x15xs.{6}${kind}`, 's').test(key)).length
}

export async function whenStored (node: SceneNode, kind: 'p' | 'c', count: number): Promise<void> {
  while (await countRecords(node, kind) < count) await delay(50)
}
