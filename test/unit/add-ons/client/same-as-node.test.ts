/**
 * Runs generated programs on a node, and through a client of another node, and compares each result and error.
 * What is left out of the comparison cites its row of "What differs from a node" in `docs/reference/client.md`.
 */
import { join } from 'node:path'
import { mock } from 'node:test'
import { inspect, isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import type { Environment } from '../../../../lib/base/env.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { duplexPair } from '../../../../lib/net/duplex-pair.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { clients, secrets } from '../../../support/served.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { HOUR, Programs } from './programs.ts'

const timeout = 600_000
const STEPS = 150
const seeds = searchSeeds(40, 2)

const reversed = {
  name: 'reversed',
  format: 'utf8',
  encode: (data: unknown) => [...String(data)].reverse().join(''),
  decode: (text: string) => [...text].reverse().join('')
}

/** A client renews its keys every 5 s, which feeds show. With this clock, no program lasts so long. */
const slowEnvironment: Environment = {
  ...realEnvironment,
  now: () => realEnvironment.now() / 100,
  setTimer: (fn, delayMs, keepsAlive) => realEnvironment.setTimer(fn, delayMs * 100, keepsAlive)
}

/** Messages are free to differ. */
async function attempt (call: () => unknown): Promise<unknown> {
  try {
    return { value: await call() }
  } catch (error: any) {
    if (!(error instanceof Error)) return { thrown: error }
    const { name, code, outcome } = error as any
    if (process.env.TRANSCRIPT !== undefined) console.log(`#   ${error.message.slice(0, 200)}`)
    return { error: code ?? name, name, outcome }
  }
}

/** Row "ephemeral keys": on a client they have a TTL, which is shorter than all that the programs give. */
function hoursOf (ms: number | null | undefined): number | null {
  return Math.round((ms ?? 0) / HOUR) || null
}

/** Returns a function that runs one step on this database. */
async function runnerOn (db: any, r: any, isWatched: boolean): Promise<(step: string) => Promise<unknown>> {
  const sub = db.sublevel('sub', { valueEncoding: 'json' })
  const held: Record<string, any> = {}
  const events: unknown[] = []
  if (isWatched) db.on('write', (operations: any[]) => events.push(operations.map(({ type, key }) => [type, key])))
  const scope = {
    db,
    r,
    sub,
    nested: sub.sublevel('nested'),
    binary: db.sublevel('binary', { keyEncoding: 'view', valueEncoding: 'buffer' }),
    foreign: new MemoryLevel(),
    reversed,
    held,
    attempt,
    hours: async (leftMs: Promise<number | null>) => hoursOf(await leftMs),
    together: (calls: Array<() => unknown>) => Promise.all(calls.map(attempt)),
    anyOrder: async (calls: Array<() => unknown>) => (await Promise.all(calls.map(attempt))).map(each => inspect(each)).sort(),
    async hold (name: string, resource: unknown) {
      const before = held[name]
      held[name] = resource
      await before?.close()
    },
    async walk (iterator: any, moves: Array<(iterator: any) => unknown>) {
      const seen = []
      for (const move of moves) seen.push(await attempt(() => move(iterator)))
      await iterator.close()
      return seen
    },
    /** With options, a feed begins with the state. Without, it goes on where it has stopped. */
    async follow (name: string, ...given: [object?]) {
      const feed = held[name] = given.length > 0 || held[name] === undefined ? { ...given[0] } : held[name]
      const seen: Array<Record<string, unknown>> = []
      // Rows "feeds" and "ephemeral keys": not where one item ends and the next begins, and not `ephemeral`.
      for await (const { position, entries = [], changes = [], idempotencyKey } of r.changes({ ...feed, live: false })) {
        for (const [key, value, lasts] of entries) seen.push({ key, value, hours: hoursOf(lasts?.ttlMs) })
        // Row "feeds": under a sublevel, a long idempotency key is not shown.
        const shown = idempotencyKey?.length === 128 ? undefined : idempotencyKey
        for (const { type, key, value, ttlMs } of changes) {
          // Concurrent increments may be one write, also on a node.
          if (type === 'put' && seen.at(-1)?.type === type && isDeepStrictEqual(seen.at(-1)?.key, key)) seen.pop()
          seen.push({ type, key, value, hours: hoursOf(ttlMs), idempotencyKey: shown })
        }
        held[name] = { ...feed, since: position }
      }
      return seen
    }
  }
  // On any database, a chained batch() throws until its sublevel has opened.
  await Promise.all([sub, scope.nested, scope.binary].map(level => level.open({ passive: true })))
  return async step => {
    // eslint-disable-next-line no-new-func
    const result = await attempt(() => new Function(...Object.keys(scope), `return ${step}`)(...Object.values(scope)))
    return { ...result as object, events: events.splice(0) }
  }
}

/** Resolves with the first difference, if there is one, and adds the error codes that it has seen to `codes`. */
async function compare (seed: number, directory: string, codes: Set<string>): Promise<string | undefined> {
  const random = new Random(seed)
  const [isOnDisk, isConfined, isWatched] = [seed % 4 === 0, random.chance(0.4), random.chance(0.3)]
  // Row "encodings": a client is like classic-level, whatever the store of its node is.
  const [node, server] = ['node', 'server'].map(name => Replicator<any>(
    name === 'node' || isOnDisk ? new ClassicLevel(join(directory, `${name}${seed}`)) : new MemoryLevel(),
    { secret: secrets.members, durability: 'memory', valueBytesMax: 500_000, writeTimeoutMs: 60_000 }
  )) as [Replicator<any>, Replicator<any>]
  serve(server, { clients })
  const transport = () => {
    const [near, far] = duplexPair()
    far.on('error', () => {}).pipe(server.createServer()).pipe(far)
    return near
  }
  const secret = isConfined ? secrets.sublevel : secrets.all
  const options = { secret, transport, leaseMs: HOUR / 3, timeoutMs: 60_000, failureTimeoutMs: 60_000 }
  const client = connect(options, { env: slowEnvironment })
  try {
    await Promise.all([node.ready(), server.ready()])
    const [onNode, onClient] = [await runnerOn(node.db, node, isWatched), await runnerOn(client, client, isWatched)]
    const programs = new Programs(random)
    const keysOfTransactions = new Set<string | undefined>()
    for (let i = 0; i < STEPS; i++) {
      const step = programs.step()
      const key = /idempotencyKey: ("key\d+"|"k"\.repeat\(128\))/.exec(step)?.[1]
      if (process.env.TRANSCRIPT !== undefined) console.log(`# ${step}`)
      const [expected, actual] = [await onNode(step), await onClient(step)]
      codes.add((expected as { error?: string }).error ?? 'none')
      // Row "a plain write with the idempotencyKey of a transaction". If the node has applied it, later reads differ.
      const isTransaction = /^r\.(transaction|increment)|(ifAbsent|keepTtl): (true|1)|ifValue: (?!undefined)/.test(step)
      if (!isTransaction && keysOfTransactions.has(key) && 'value' in (expected as object) && (actual as any).error === 'LEVEL_KEY_REUSED') continue
      if (key !== undefined && isTransaction && 'value' in (expected as object)) keysOfTransactions.add(key)
      if (isDeepStrictEqual(actual, expected)) continue
      const show = (result: unknown): string => inspect(result, { depth: 8, breakLength: Infinity, compact: true, maxStringLength: 40 })
      return `seed ${seed} ${show({ isOnDisk, isConfined })}, step ${i}: ${step}\nnode:   ${show(expected)}\nclient: ${show(actual)}`
    }
  } finally {
    await client.close()
    await Promise.all([node.db.close(), server.db.close()])
  }
}

test('a program gets the same results and errors through a client as on a node', { timeout }, async (t) => {
  const warn = mock.method(console, 'warn', () => {})
  defer(t, () => { warn.mock.restore() })
  const [directory, codes] = [await tempDirectory(t), new Set<string>()]
  for (const seed of seeds) {
    const difference = await compare(seed, directory, codes)
    t.ok(difference === undefined, `seed ${seed}`)
    if (difference !== undefined) t.comment(difference)
  }
  const common = ['none', 'TypeError', 'LEVEL_CONDITION_FAILED', 'LEVEL_DECODE_ERROR', 'LEVEL_INVALID_KEY', 'LEVEL_ABORTED']
  if (hasDefaultSeeds) t.deepEqual(common.filter(code => !codes.has(code)), [], `the programs reach ${[...codes].join(', ')}`)
})
