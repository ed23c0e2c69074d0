/** Gives every option of the public calls a series of values, and notes which are accepted. `make-released.ts` records that. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { MemoryLevel } from 'memory-level'
import { entryPoints, importEntry } from './entry-points.ts'

export const probes: readonly unknown[] = [
  undefined, null, true, false, -1, 0, 0.5, 1, 1.5, 30, 1e9 + 1, 2 ** 31, 2 ** 42 + 1, 2 ** 48 + 1, 2 ** 53, Infinity,
  NaN, '', '5', 'text', () => {}, {}, []
]

/** Stands for the options argument as a whole, in place of the name of one option. */
export const ARGUMENT = '(argument)'

/** By call and option, a character for each probe: `T` for a TypeError, `R` for a RangeError, `.` for neither. */
export type Outcomes = Record<string, Record<string, string>>

type Options = Record<string, unknown>

export interface OptionCall {
  /** The options to probe, separated by spaces. */
  readonly names: string
  /** The options without which the call fails. */
  readonly required?: Options
  run (options: any): unknown
}

/** The calls of the source tree in `root` that take options. Nothing here listens or connects. */
export async function optionCalls (
  root: string,
  warn = (_text: string): void => {}
): Promise<{ calls: Record<string, OptionCall>, close: () => unknown }> {
  const names = ['', '/archive', '/exchange', '/lock', '/live', '/monitor', '/keyv', '/session', '/rate-limit',
    '/transport/websocket', '/client', '/serve'].map(name => `quorum-level${name}`).filter(name => entryPoints(root).has(name))
  const api = Object.assign({}, ...await Promise.all(names.map(name => importEntry(root, name))))
  const directory = mkdtempSync(join(tmpdir(), 'quorum-level-'))
  const empty = mkdtempSync(join(directory, 'empty-'))
  const folder = (): string => mkdtempSync(join(directory, 'folder-'))
  const db = new MemoryLevel()
  const replicator = api.Replicator(db, { logger: { debug () {}, info () {}, warn, error () {} } })
  replicator.setMaxListeners(0)
  await db.put('k', '0')
  const source = 'to branch key allowUnencrypted'
  const withNode = (use: (node: any) => unknown, options?: Options) => async (): Promise<void> => {
    const node = api.Replicator(new MemoryLevel(), options)
    try {
      await use(node)
    } finally {
      await node.close()
    }
  }
  const writeNames = 'ttlMs ephemeral keepTtl ifAbsent ifValue db sublevel idempotencyKey'
  const calls: Record<string, OptionCall> = {
    Replicator: {
      names: 'host port peers minConsensus consistency failAfter transport secret durability reads writeTimeoutMs ' +
        'readTimeoutMs drainTimeoutMs failureTimeoutMs queueMax queueBytesMax writeBytesMax keyBytesMax ' +
        'valueBytesMax logBytesMax log observersMax traceMax name role sublevel cluster founders overwrite replaces ' +
        'coordinator level schema logger autopilot busyTimeoutMs demotion scrubIntervalMs scrubBytesPerSecond ' +
        'snapshotTransfer',
      run: options => api.Replicator(new MemoryLevel(), options).close()
    },
    autopilot: {
      names: 'members deadAfterMs',
      required: { members: 3 },
      run: autopilot => api.Replicator(new MemoryLevel(), { name: 'a', host: 'a', port: 3000, autopilot }).close()
    },
    put: { names: writeNames, run: options => db.put('w', 'v', options) },
    del: { names: writeNames, run: options => db.del('w', options) },
    batch: { names: writeNames, run: options => db.batch([{ type: 'put', key: 'w', value: 'v' }], options) },
    write: { names: writeNames, run: options => db.batch().put('w', 'v').write(options) },
    clear: { names: writeNames, required: { gte: 'w' }, run: options => db.clear(options) },
    'replicator.put': { names: `${writeNames} timeoutMs signal`, run: options => replicator.put('w', 'v', options) },
    'replicator.del': { names: `${writeNames} timeoutMs signal`, run: options => replicator.del('w', options) },
    transaction: { names: 'idempotencyKey timeoutMs signal', run: options => replicator.transaction(() => {}, options) },
    increment: { names: 'ttlMs db timeoutMs signal', run: options => replicator.increment('n', 1, options) },
    timeLeft: { names: 'db sublevel', run: options => replicator.timeLeft('k', options) },
    changes: { names: 'live signal', run: options => replicator.changes(options).return() },
    task: { names: 'readOnly', run: options => replicator.task(() => {}, options) },
    scrub: { names: 'signal', run: options => replicator.scrub(options) },
    removePeer: { names: 'force', run: options => replicator.removePeer('nobody', options) },
    release: { names: 'purge force', run: options => withNode(node => node.release(options))() },
    lock: { names: 'queue signal', run: async options => (await api.acquire(replicator, 'l', options)).release() },
    archive: {
      names: 'key delayMs stateEveryMs keepMs onError',
      run: options => api.archive(replicator, folder(), options).close()
    },
    prune: { names: 'keepMs keepStates key', required: { keepMs: 1 }, run: options => api.prune(empty, options) },
    verify: { names: 'key allowUnencrypted concurrency', run: options => api.verify(empty, options) },
    branches: { names: 'key', run: options => api.branches(empty, options) },
    restore: {
      names: `${source} into onProgress`,
      required: { folder: empty, into: new MemoryLevel() },
      run: api.restore
    },
    restoreRange: {
      names: `${source} into db overwrite dryRun memoryBytes`,
      required: { folder: empty, into: replicator },
      run: api.restoreRange
    },
    dump: { names: 'db limit', run: async options => { for await (const line of api.dump(db, options)) void line } },
    s3: {
      names: 'bucket region prefix addressing credentials timeoutMs',
      required: { bucket: 'bucket', endpoint: 'http://127.0.0.1:1', credentials: { accessKeyId: 'a', secretAccessKey: 's' } },
      run: api.s3
    },
    exchange: {
      names: 'name site direction merge keepMs leaseMs onError key intervalMs failAfter failureTimeoutMs secret',
      run: options => withNode(node => api.exchange(node, options).close())()
    },
    'exchange with a folder': {
      names: 'key intervalMs',
      required: { folder: folder() },
      run: options => withNode(node => api.exchange(node, options).close())()
    },
    flush: {
      names: 'timeoutMs signal',
      run: options => withNode(async node => {
        const exchange = api.exchange(node, {})
        await exchange.flush(options).finally(() => exchange.close())
      })()
    },
    live: {
      names: 'secret heartbeatMs streamsMax streamsPerUserMax onError devices mutatorTimeoutMs origins',
      required: { secret: 's'.repeat(16) },
      run: options => api.live(replicator, options).close()
    },
    monitor: { names: 'path others archive registry database adminToken', run: options => api.monitor(replicator, options) },
    KeyvStore: { names: 'name failFastAfterMs', run: options => new api.KeyvStore(replicator, options) },
    SessionStore: {
      names: 'session name ttlMs touchAfterMs timeoutMs failFastAfterMs',
      run: options => new api.SessionStore(replicator, options)
    },
    RateLimitStore: { names: 'name timeoutMs failFastAfterMs', run: options => new api.RateLimitStore(replicator, options) },
    webSocketTransport: {
      names: 'url WebSocket',
      required: { WebSocket: class {} },
      run: options => withoutGlobalWebSocket(() => api.webSocketTransport(options))
    }
  }
  if (api.connect !== undefined) {
    const secret = 'the secret of a client'
    const serve = (options: unknown): Promise<void> => {
      return withNode(node => api.serve(node, options).close(), { secret: 'the secret of the members' })()
    }
    Object.assign(calls, {
      connect: {
        names: 'peers secret transport timeoutMs failureTimeoutMs keyEncoding valueEncoding',
        required: { peers: ['127.0.0.1:1'], secret, transport: () => new PassThrough() },
        run: options => api.connect(options).close()
      },
      serve: { names: 'clients clientsMax', required: { clients: [{ secret }] }, run: serve },
      'serve, for a client': { names: 'secret sublevel readOnly', required: { secret }, run: client => serve({ clients: [client] }) },
      runOnOne: { names: 'queue signal onClose', run: options => api.runOnOne(replicator, 'job', async () => {}, options) }
    } satisfies typeof calls)
  }
  return {
    calls,
    async close () {
      await replicator.close()
      rmSync(directory, { recursive: true })
    }
  }
}

/** Node.js has a global `WebSocket` from version 22 on, and the outcomes must not depend on the version. */
function withoutGlobalWebSocket<T> (fn: () => T): T {
  const descriptor = Object.getOwnPropertyDescriptor(globalThis, 'WebSocket')
  Reflect.deleteProperty(globalThis, 'WebSocket')
  try {
    return fn()
  } finally {
    if (descriptor !== undefined) Object.defineProperty(globalThis, 'WebSocket', descriptor)
  }
}

export async function outcomesOf (calls: Record<string, OptionCall>): Promise<Outcomes> {
  const outcomes: Outcomes = {}
  for (const [title, { names, required, run }] of Object.entries(calls)) {
    const rows: Record<string, string> = outcomes[title] = {}
    for (const name of [ARGUMENT, ...names.split(' '), 'unknown']) {
      rows[name] = ''
      for (const value of probes) {
        try {
          await run(name === ARGUMENT ? value : { ...required, [name]: value })
          rows[name] += '.'
        } catch (error) {
          // Any other error, such as that of an empty archive, comes after the options have been accepted.
          rows[name] += error instanceof TypeError ? 'T' : error instanceof RangeError ? 'R' : '.'
        }
      }
    }
  }
  return outcomes
}
