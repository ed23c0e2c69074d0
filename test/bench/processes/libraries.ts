/** The libraries of the scenario `existing`, each with one call that stores one new item. */
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Term } from '../../../lib/add-ons/lock/index.ts'
import { valueOf } from './entries.ts'

export interface Scene {
  /** A folder with the libraries in `node_modules`, and a copy of examples/standby in `example`. */
  readonly installed: string
  /** An unused directory or, in a term, the name of an unused sublevel. */
  readonly location: string
  /** Null on a local LevelDB. */
  readonly term: Term | null
  /** Whether each write to the local LevelDB has `sync: true`. */
  readonly sync: boolean
  /** A free port of 127.0.0.1, for a server. */
  readonly port: number
}

export interface Library {
  /** Missing if the callers are in another process. `n` counts the calls of all callers. */
  call?(caller: number, n: number): Promise<unknown>
  /** The number of stored items. */
  count (): Promise<number>
}

const VALUE_BYTES = 100
const keyOf = (n: number): string => String(n).padStart(9, '0')
const required = ({ installed }: Scene, name: string): any => createRequire(join(installed, 'package.json'))(name)
const example = ({ installed }: Scene, file: string): Promise<any> => import(pathToFileURL(join(installed, 'example', file)).href)

/** Each version of classic-level takes its options at these positions. */
function withSync ({ sync }: Scene, store: any): any {
  if (!sync) return store
  const patch = (object: any, method: string, at: number): any => {
    const original = object[method].bind(object)
    object[method] = (...args: any[]) => original(...args.map((arg, i) => i === at ? { ...arg, sync: true } : arg))
    return object
  }
  for (const [method, at] of Object.entries({ _put: 2, _del: 1, _batch: 1 })) patch(store, method, at)
  const chainedBatch = store._chainedBatch.bind(store)
  store._chainedBatch = () => patch(chainedBatch(), '_write', 0)
  return store
}

/** A fenced database, or a local one in the version of classic-level that the package `owner` depends on. */
function open (scene: Scene, options: object = {}, owner = 'classic-level'): any {
  if (scene.term !== null) return scene.term.open().sublevel(scene.location, options)
  const { ClassicLevel } = createRequire(join(scene.installed, 'node_modules', owner, 'package.json'))('classic-level')
  return withSync(scene, new ClassicLevel(scene.location, options))
}

export const libraries = {
  async put (scene: Scene): Promise<Library> {
    const db = open(scene)
    return { call: (_, n) => db.put(keyOf(n), valueOf(VALUE_BYTES)), count: async () => (await db.keys().all()).length }
  },

  /** Each caller has a document of its own. */
  async 'y-leveldb' (scene: Scene): Promise<Library> {
    const [Y, { LeveldbPersistence }] = [required(scene, 'yjs'), required(scene, 'y-leveldb')]
    const store = new LeveldbPersistence(scene.location, { Level: function (_: string, options: object) { return open(scene, options, 'y-leveldb') } })
    const document = new Y.Doc()
    document.getText().insert(0, 'a few typed words')
    const update = Y.encodeStateAsUpdate(document)
    // The library numbers an update after the last stored one, from 0.
    const counts: number[] = []
    return {
      async call (caller) { counts[caller] = (await store.storeUpdate(`document ${caller}`, update) ?? NaN) + 1 },
      count: async () => counts.reduce((a, b) => a + b, 0)
    }
  },

  async aedes (scene: Scene): Promise<Library> {
    const db = open(scene)
    const { serveMqtt } = await example(scene, 'broker.js')
    // The broker serves until the process ends, and a failure ends the process.
    void serveMqtt(new AbortController().signal, { open: () => db }, { host: '127.0.0.1', port: scene.port })
    return { count: async () => (await db.keys({ gte: 'outgoing:', lt: 'outgoing;' }).all()).length }
  },

  async 'search-index' (scene: Scene): Promise<Library> {
    const { SearchIndex } = required(scene, 'search-index')
    const index = new SearchIndex({ name: scene.location, Level: function (_: string, options: object) { return open(scene, options, 'search-index') } })
    await once(index.EVENTS, 'ready')
    const wordsOf = (n: number): string => Array.from({ length: 12 }, (_, i) => `word${(n * 31 + i * i * 977) % 5000}`).join(' ')
    return { call: (_, n) => index.PUT([{ _id: keyOf(n), text: wordsOf(n) }]), count: () => index.DOCUMENT_COUNT() }
  }
}

/** The callers of Aedes. Each publishes with QoS 2, for one subscriber that is offline. */
export async function mqttPublishers (scene: Scene, callers: number): Promise<NonNullable<Library['call']>> {
  const connect = (clientId: string): Promise<any> => new Promise(resolve => {
    const client = required(scene, 'mqtt').connect({ host: '127.0.0.1', port: scene.port, clientId, clean: false, keepalive: 0, reconnectPeriod: 50 })
    // The client retries until the broker listens.
    client.on('error', (error: NodeJS.ErrnoException) => { if (error.code !== 'ECONNREFUSED') throw error })
    client.once('connect', () => { client.stream.setNoDelay(true); resolve(client) })
  })
  const subscriber = await connect('subscriber')
  await subscriber.subscribeAsync('readings', { qos: 2 })
  await subscriber.endAsync()
  const publishers = await Promise.all(Array.from({ length: callers }, (_, i) => connect(`publisher ${i}`)))
  return caller => publishers[caller].publishAsync('readings', valueOf(VALUE_BYTES), { qos: 2 })
}
