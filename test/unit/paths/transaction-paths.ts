/** The ways in which a function gets a `tx`. Each path observes whether a function has really gone down it. */
import { MemoryLevel } from 'memory-level'
import { mirror } from '../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../lib/add-ons/live/index.ts'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { isSmall } from '../../../lib/add-ons/queue/worker/recorded-run.ts'
import { Transaction } from '../../../lib/replicator/transactions/transaction.ts'
import { neighboursOf } from './transaction-neighbours.ts'
import type { Step } from './transaction-programs.ts'
import { THOUSANDS } from './transaction-programs.ts'
import type { Site } from './transaction-site.ts'
import type { Scope } from './transaction-steps.ts'
import { codeOf } from './transaction-steps.ts'

export type Body = (scope: Scope) => Promise<void>

export interface Ending {
  /** `committed`, or the code of the error. */
  readonly outcome: string
  readonly isReached: boolean
  /** The keys of the program that other transactions have written, twice each, before the function. */
  readonly neighbourKeys?: readonly string[]
  /** The function was in a batch behind a job that wrote what it had read, and so it has run again. */
  readonly hasLostToNeighbour?: boolean
}

export interface Runner {
  /** `body` runs these steps. */
  run (body: Body, steps: readonly Step[]): Promise<Ending>
  close? (): Promise<void>
  /** Only a path that does not write to the node has it. */
  stored? (): Promise<Record<string, unknown>>
}

export interface Path {
  readonly name: string
  readonly hasClient: boolean
  /** Its `tx` has only the methods of a mutator. */
  readonly isMutatorTx: boolean
  open (site: Site): Runner | Promise<Runner>
}

/** The timers of live copies run in real time, so none may fire during a test. */
const NEVER_MS = 1e9
/** A little below the worker's limit for a batched run, because a neighbour may change some short values. */
const SURELY_SMALL_BYTES = 15_000
const URL = 'http://localhost/live'

const outcomeOf = (ending: Promise<unknown>): Promise<string> => ending.then(() => 'committed', codeOf)

/** The values that a run has read count towards its size, too. */
async function storedBytes ({ node }: Site, keys: Uint8Array[]): Promise<number> {
  const values: Array<Uint8Array | undefined> = await node.db.getMany(keys, { keyEncoding: 'view', valueEncoding: 'view' })
  return values.reduce((sum, value) => sum + (value?.length ?? 0), 0)
}

function lone (site: Site): Runner {
  const { place } = site
  return {
    async run (body) {
      let runs = 0
      const ending = place.owner.transaction((tx: any) => {
        runs++
        return body(place.scope(tx))
      })
      return { outcome: await site.within('the transaction', outcomeOf(ending)), isReached: runs === 1 }
    }
  }
}

/** The function is one of five that increment a key. It is in a chain if it runs again on the others' pending writes. */
function chained (site: Site): Runner {
  const { place } = site
  const hot = new TextEncoder().encode('hot')
  const increment = async (tx: any): Promise<void> => { await tx.put('hot', String(Number(await tx.get('hot') ?? 0) + 1)) }
  let increments = 0
  return {
    async run (body, steps) {
      // On a client, such a function makes thousands of round trips in sequence.
      const isSlow = steps.some(({ method, calls }) => method === 'tx.clear' && calls === THOUSANDS)
      // One slow run fits into the default 10 s, but this path forces a second. See "Rules" in `docs/transactions.md`.
      const options = isSlow && place !== site.node ? { timeoutMs: 30_000 } : {}
      const { keys, spoil, restore } = await neighboursOf(site)
      let isReached = false
      let ended = 0
      let thrown: unknown
      let onFirstRun = (): void => {}
      // All first runs end together, however long the function takes, and its own ends last.
      const firstRun = new Promise<void>(resolve => { onFirstRun = resolve })
      const other = async (): Promise<void> => {
        await place.owner.transaction(async (tx: any) => {
          await (Number(await tx.get('hot') ?? 0) === increments ? spoil(tx) : restore(tx))
          await Promise.all([increment(tx), firstRun])
        }, options)
        ended++
      }
      const subject = async (tx: any): Promise<void> => {
        const isPending = Transaction.viewOf(tx).writes.get(hot) !== undefined
        thrown = undefined
        isReached = tx.attempt > 1 && isPending && Number(await tx.get('hot')) > increments + ended
        if (await restore(tx)) isReached = false
        await increment(tx)
        if (tx.attempt > 1) return await body(place.scope(tx))
        // The first run has to conflict, so it must not throw. The next one meets the same error.
        await body(place.scope(tx)).catch(error => { thrown = error })
        onFirstRun()
        await site.sleep(0)
      }
      const calls = [other(), other(), other(), outcomeOf(place.owner.transaction(subject, options)), other()] as const
      const [,,, outcome] = await site.within('the chain', Promise.all(calls))
      increments += outcome === 'committed' ? 5 : 4
      const stored = Number(await site.within('a read', site.node.db.get('hot')))
      if (stored !== increments) throw new Error(`${increments} increments have made ${stored}`)
      // A failed write ends the first run all the same, with its own error.
      return { outcome: thrown === undefined || outcome === 'committed' ? outcome : codeOf(thrown), isReached, neighbourKeys: keys }
    }
  }
}

/**
 * The function is the results of a job, on a new worker. A worker shares no commit until it has seen small results, so
 * with `isShared`, one job goes first. Each job writes a mark, and a feed tells which marks have one commit.
 *
 * That first job spoils some of the program's keys, and the job before the function restores them. The function first
 * runs on the spoiled data, so the worker has to notice which of its reads and writes meet those of that job.
 */
function results (site: Site, isShared: boolean): Runner {
  const { place, node } = site
  const work = queue(place.owner, 'work', { attempts: 1 })
  let round = 0
  return {
    async run (body, steps) {
      const prefix = `mark/${++round}/`
      // The other keys let some functions share the commit. A job with a long value would not be in the batch.
      const takes = (index: number, value = ''): boolean => (index + round) % 3 === 0 && value.length < 100
      // Thousands of open iterators would keep a client's batch from committing while the function waits for it.
      const neighbours = isShared && steps.every(({ calls }) => calls < THOUSANDS) ? await neighboursOf(site, takes) : undefined
      const outcomes = new Map<string, string>()
      let onEnd = (): void => {}
      let onRestored = (): void => {}
      const restored = new Promise<void>(resolve => { onRestored = resolve })
      let company = 0
      let runs = 0
      let wasSmall = false
      const end = (name: string, outcome: string): void => {
        outcomes.set(name, outcome)
        if (name === 'before') onRestored()
        onEnd()
      }
      const runJobs = async (names: string[]): Promise<void> => {
        for (const name of names) outcomes.delete(name)
        await place.owner.transaction((tx: any) => Promise.all(names.map(name => work.add(name, { tx }))))
        while (!names.every(name => outcomes.has(name))) await new Promise<void>(resolve => { onEnd = resolve })
      }
      const feed = node.owner.changes({ gt: prefix, lt: `${prefix}~` })
      await site.within('the feed', feed.next())
      const following = (async () => {
        for await (const { changes = [] } of feed) {
          const names: string[] = changes.map(({ key }: any) => key.slice(prefix.length))
          if (names.includes('subject')) company = names.length
          for (const name of names) end(name, 'committed')
        }
      })()
      const worker = work.work(({ payload: name }) => async (tx: any) => {
        tx.put(prefix + name, '')
        if (name === 'first') await neighbours?.spoil(tx)
        if (name === 'before') await neighbours?.restore(tx)
        if (name !== 'subject') return
        const isSpoiled = ++runs === 1 && neighbours !== undefined
        await body(place.scope(tx))
        if (!isSpoiled) return
        // A run that is not small commits apart from the batch, and must not overtake it. Calls that nobody awaits count too.
        await tx.finish()
        await site.sleep(0)
        const view: any = Transaction.viewOf(tx)
        wasSmall = isSmall(view) && view.bytes + await storedBytes(site, [...view.reads.keys.values()]) <= SURELY_SMALL_BYTES
        if (!wasSmall) await restored
      }, {
        concurrency: 3,
        closeTimeoutMs: Infinity,
        onError (error, job) { end(job?.payload ?? 'the worker', codeOf(error)) }
      })
      if (isShared) await site.within('the first job', runJobs(['first']))
      await site.within('the job', runJobs(isShared ? ['before', 'subject', 'after'] : ['subject']))
      const hasLostToNeighbour = wasSmall && runs > 1
      // A function that throws fails its job at once, and the spoiled data may be the cause. So it gets another job.
      if (neighbours !== undefined && runs === 1 && outcomes.get('subject') !== 'committed') {
        await site.within('the second job', runJobs(['subject', 'after']))
      }
      await site.within('worker.close()', worker.close())
      await site.within('the feed', Promise.all([feed.return(), following]))
      // A worker shares its client's limit of iterators with its jobs: see docs/reference/limits.md#each-client.
      if (['subject', 'the worker'].every(name => outcomes.get(name) === 'LEVEL_QUEUE_FULL')) outcomes.delete('the worker')
      for (const [name, outcome] of outcomes) {
        if (name !== 'subject' && outcome !== 'committed') throw new Error(`'${name}' has failed with ${outcome}`)
      }
      const isReached = isShared ? company > 1 : company === 1
      return { outcome: outcomes.get('subject') as string, isReached, neighbourKeys: neighbours?.keys ?? [], hasLostToNeighbour }
    }
  }
}

function streamsOf ({ place }: Site, onError: (error: Error) => void): ReturnType<typeof live> {
  const devices = place.db.sublevel('devices')
  return live(place.owner, { secret: 'a secret of 16 bytes', devices, mutatorTimeoutMs: NEVER_MS, heartbeatMs: NEVER_MS, onError })
}

const ownScope = (site: Site, tx: any): Scope => ({ ...site.place.scope(tx), data: {}, reject: tx.reject })

/** The function is a mutator on the server, and uses its own `tx` or `server.tx`. */
async function mutator (site: Site, isOwnTx: boolean): Promise<Runner> {
  const { place } = site
  let failure: unknown
  const streams = streamsOf(site, error => { failure = error })
  const push = async (device: string | null, mutations: object[], mutators: any): Promise<any> => {
    const body = JSON.stringify({ user: 'ann', device, mutations })
    const request = new Request(URL, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
    const response = await streams.response(request, { user: 'ann', db: place.data, mutators })
    if (response.status === 503) return { isRetried: true }
    if (response.body === null || !response.ok) throw new Error(`The push has got ${response.status}`, { cause: failure })
    const reader = response.body.getReader()
    const { value } = await reader.read()
    await reader.cancel()
    return JSON.parse(/^data: ?(.*)$/m.exec(new TextDecoder().decode(value))?.[1] as string).receipt
  }
  const { device } = await site.within('the first push', push(null, [], {}))
  let n = 0
  return {
    async run (body) {
      let isReached = false
      const run = (tx: any, _: unknown, server: any): Promise<void> => {
        isReached = server !== undefined
        return body(isOwnTx ? ownScope(site, tx) : place.scope(server.tx))
      }
      const { rejected, isRetried } = await site.within('the push', push(device, [{ n: ++n, id: `m${n}`, name: 'run' }], { run }))
      if (isRetried === true) return { outcome: 'RETRIED', isReached }
      const outcomes: Record<string, string> = { no: 'REJECTED', 'condition failed': 'LEVEL_CONDITION_FAILED', failed: codeOf(failure) }
      const reason = rejected[0]?.[1]
      return { outcome: reason === undefined ? 'committed' : outcomes[reason] ?? reason, isReached }
    },
    async close () { streams.close() }
  }
}

/** The function is a mutator in a page that has gone offline, so each draft builds on the earlier ones. */
async function page (site: Site): Promise<Runner> {
  const streams = streamsOf(site, error => { throw error })
  const local = new MemoryLevel()
  const bodies: Body[] = []
  let isOffline = false
  let isReached = false
  const copy = await mirror(local, URL, {
    user: 'ann',
    timeoutMs: 60_000,
    mutators: {
      run (tx: any, index: number, server: unknown) {
        isReached = server === undefined
        return bodies[index]?.(ownScope(site, tx))
      }
    },
    fetch: async (url: any, init: any) =>
      isOffline ? new Response(null, { status: 503 }) : await streams.response(new Request(url, init), { user: 'ann', db: site.place.data })
  })
  while (!copy.complete && copy.error === null) await site.within('a pause', site.sleep(10))
  isOffline = true
  streams.close()
  return {
    async run (body) {
      isReached = false
      const outcome = await outcomeOf(copy.mutate('run', bodies.push(body) - 1))
      return { outcome, isReached }
    },
    stored: async () => ({ data: await copy.db.iterator().all() }),
    close: () => local.close()
  }
}

function onBoth (name: string, open: Path['open'], isMutatorTx = false): Path[] {
  return [
    { name: `${name} on a node`, hasClient: false, isMutatorTx, open },
    { name: `${name} on a client`, hasClient: true, isMutatorTx, open }
  ]
}

export const reference: Path = { name: 'transaction on a node', hasClient: false, isMutatorTx: false, open: lone }

export const paths: readonly Path[] = [
  { name: 'transaction on a client', hasClient: true, isMutatorTx: false, open: lone },
  ...onBoth('chain', chained),
  ...onBoth('lone results', site => results(site, false)),
  ...onBoth('shared results', site => results(site, true)),
  { name: 'server.tx of a mutator', hasClient: false, isMutatorTx: false, open: site => mutator(site, false) },
  ...onBoth('mutator', site => mutator(site, true), true),
  { name: 'mutator in a page', hasClient: false, isMutatorTx: true, open: page }
]
