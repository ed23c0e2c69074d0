/** The three job queues of the scenario `queues`, behind one interface. */
import { EventEmitter, once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { addOnOf, clientSecret } from './remote.ts'

/** `library` is the URL of another build's index.js. */
export type QueueConfig = { system: 'quorum-level', port: number, library?: string } | { system: 'graphile' | 'bullmq', port: number, installed: string }

export interface Payload {
  text: string
  /** By the monotonic clock that all processes share, in milliseconds. */
  addedAt?: number
  /** The job stores a result. */
  hasResult?: boolean
  /** The job adds one to the count of this row. Not in BullMQ. */
  row?: number
}

/** Of the table that jobs update. */
export const ROWS = 10_000

/** Only quorum-level and graphile-worker get these. */
export interface Placement {
  group?: string
  priority?: number
}

export interface WorkOptions {
  concurrency: number
  /** graphile-worker fetches and completes jobs in batches, as quorum-level always does. */
  isBatched?: boolean
}

export interface BenchQueue {
  add (payload: Payload): Promise<unknown>
  addAll (payloads: Payload[], placementOf?: (index: number) => Placement): Promise<unknown>
  createRows? (): Promise<unknown>
  /** Does the maintenance that would otherwise fall into a round. */
  prepare? (): Promise<unknown>
  /** Resolves with a function that closes the worker. */
  work (options: WorkOptions, handler: (payload: Payload) => void): Promise<() => Promise<unknown>>
  counts? (): Promise<{ waiting: number }>
}

const host = '127.0.0.1'

function fail (error: Error): never {
  console.error(error)
  process.exit(1)
}

export async function connectQueues (config: QueueConfig): Promise<(name: string) => BenchQueue> {
  if (config.system === 'quorum-level') return await levelQueues(config.port, config.library)
  const require = createRequire(join(config.installed, 'package.json'))
  return config.system === 'graphile' ? graphileQueues(config.port, require) : bullQueues(config.port, require)
}

async function levelQueues (port: number, library: string | undefined): Promise<(name: string) => BenchQueue> {
  const { connect }: typeof import('../../../lib/add-ons/client/index.ts') = await import(addOnOf('client', library))
  const { queue }: typeof import('../../../lib/add-ons/queue/index.ts') = await import(addOnOf('queue', library))
  const { table }: typeof import('../../../lib/add-ons/table/index.ts') = await import(addOnOf('table', library))
  const db = connect({ peers: [{ host, port }], secret: clientSecret, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  return name => {
    const jobs = queue<Payload>(db, name)
    const openRows = () => table(db, `${name}-rows`, { key: ['id'] })
    let rows: ReturnType<typeof openRows> | undefined
    return {
      async createRows () {
        const created = rows ??= openRows()
        // 0.6.0 has no putMany().
        for (let first = 0; first < ROWS; first += 500) {
          await db.transaction(tx => Promise.all(Array.from({ length: 500 }, (_, i) => created.put({ id: first + i, count: 0 }, { tx }))))
        }
      },
      add: payload => jobs.add(payload),
      addAll: (payloads, placementOf) =>
        db.transaction(tx => Promise.all(payloads.map((payload, i) => jobs.add(payload, { tx, ...placementOf?.(i) })))),
      async work ({ concurrency }, handler) {
        const worker = jobs.work(({ id, payload }) => {
          handler(payload)
          if (payload.hasResult === true) return tx => tx.put(`results/${id}`, 'done')
          const { row } = payload
          if (row !== undefined) return tx => (rows ??= openRows()).update(row, ({ id, count }: any) => ({ id, count: count + 1 }), { tx })
        }, { concurrency, onError: fail })
        return () => worker.close()
      },
      counts: () => jobs.counts()
    }
  }
}

function graphileQueues (port: number, require: NodeJS.Require): (name: string) => BenchQueue {
  const [{ Logger, makeWorkerUtils, run }, { Pool }] = [require('graphile-worker'), require('pg')]
  const pgPool = new Pool({ host, port, user: 'postgres', database: 'postgres', ssl: false, max: 18, idleTimeoutMillis: 0 })
  pgPool.on('error', fail).on('connect', (client: any) => client.on('error', fail))
  const logger = new Logger(() => (level: string, message: string) => { if (level === 'error') console.error(message) })
  return identifier => {
    // In a shared table, each fetch would have to pass the jobs that wait in the other queues.
    const schema = `queue_${identifier}`
    const utils = makeWorkerUtils({ pgPool, logger, schema })
    const insertResult = { name: `result ${schema}`, text: `insert into ${schema}.results values ($1, 'done') on conflict do nothing` }
    const updateRow = { name: `update ${schema}`, text: `update ${schema}.counts set count = count + 1 where id = $1` }
    return {
      async createRows () {
        await utils
        await pgPool.query(`create table ${schema}.counts (id integer primary key, count integer)`)
        await pgPool.query(`insert into ${schema}.counts select generate_series(0, ${ROWS - 1}), 0`)
      },
      add: async payload => (await utils).addJob(identifier, payload),
      addAll: async (payloads, placementOf) => (await utils).addJobs(payloads.map((payload, i) => {
        const { group, priority } = placementOf?.(i) ?? {}
        return { identifier, payload, queueName: group, priority }
      })),
      async prepare () {
        await utils
        await pgPool.query(`create table if not exists ${schema}.results (id bigint primary key, result text)`)
        await pgPool.query(`vacuum analyze ${schema}._private_jobs`)
      },
      async work ({ concurrency, isBatched = false }, handler) {
        const task = (payload: Payload, { job }: { job: { id: string } }): Promise<unknown> | undefined => {
          handler(payload)
          if (payload.hasResult === true) return pgPool.query({ ...insertResult, values: [job.id] })
          if (payload.row !== undefined) return pgPool.query({ ...updateRow, values: [payload.row] })
        }
        // A worker of quorum-level also claims up to four times its concurrency.
        const worker = isBatched ? { localQueue: { size: 4 * concurrency }, completeJobBatchDelay: 0, failJobBatchDelay: 0 } : {}
        const taskList = { [identifier]: task }
        let hasLocalJobs = false
        const events = new EventEmitter().on('localQueue:setMode', ({ newMode }) => { hasLocalJobs = newMode === 'WAITING' })
        const runner = await run({
          pgPool, logger, events, schema, concurrency, taskList, preset: { worker }, noHandleSignals: true, parsedCronItems: []
        })
        return async () => {
          // The graceful shutdown of graphile-worker 0.17.3 fails while its local queue holds jobs.
          if (hasLocalJobs) await once(events, 'localQueue:setMode')
          await runner.stop()
        }
      }
    }
  }
}

function bullQueues (port: number, require: NodeJS.Require): (name: string) => BenchQueue {
  const { Queue, Worker } = require('bullmq')
  const connection = { host, port }
  // BullMQ stores a result in the completed job.
  const optionsOf = ({ hasResult = false }: Payload): object => ({ removeOnComplete: !hasResult })
  return name => {
    const jobs = new Queue(name, { connection })
    return {
      add: payload => jobs.add('job', payload, optionsOf(payload)),
      addAll: payloads => jobs.addBulk(payloads.map(data => ({ name: 'job', data, opts: optionsOf(data) }))),
      async work ({ concurrency }, handler) {
        const worker = new Worker(name, async ({ data }: { data: Payload }) => {
          handler(data)
          if (data.hasResult === true) return 'done'
        }, { connection, concurrency })
        await worker.on('error', fail).waitUntilReady()
        return () => worker.close()
      }
    }
  }
}
