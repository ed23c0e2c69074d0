/** The three job queues of the scenario `queues`, behind one interface. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { clientSecret } from './remote.ts'

export type QueueConfig = { system: 'quorum-level', port: number } | { system: 'graphile' | 'bullmq', port: number, installed: string }

export interface Payload {
  text: string
  /** By the monotonic clock that all processes share, in milliseconds. */
  addedAt?: number
  /** Only quorum-level: the job writes a result. */
  hasResult?: boolean
}

export interface BenchQueue {
  add (payload: Payload): Promise<unknown>
  addAll (payloads: Payload[]): Promise<unknown>
  /** Resolves with a function that closes the worker. */
  work (concurrency: number, handler: (payload: Payload) => void): Promise<() => Promise<unknown>>
  counts? (): Promise<{ waiting: number }>
}

const host = '127.0.0.1'

function fail (error: Error): never {
  console.error(error)
  process.exit(1)
}

export async function connectQueues (config: QueueConfig): Promise<(name: string) => BenchQueue> {
  if (config.system === 'quorum-level') return await levelQueues(config.port)
  const require = createRequire(join(config.installed, 'package.json'))
  return config.system === 'graphile' ? await graphileQueues(config.port, require) : bullQueues(config.port, require)
}

async function levelQueues (port: number): Promise<(name: string) => BenchQueue> {
  const { connect } = await import('../../../lib/add-ons/client/index.ts')
  const { queue } = await import('../../../lib/add-ons/queue/index.ts')
  const db = connect({ peers: [{ host, port }], secret: clientSecret, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  return name => {
    const jobs = queue<Payload>(db, name)
    return {
      add: payload => jobs.add(payload),
      addAll: payloads => db.transaction(tx => Promise.all(payloads.map(payload => jobs.add(payload, { tx })))),
      async work (concurrency, handler) {
        const worker = jobs.work(({ id, payload }) => {
          handler(payload)
          if (payload.hasResult === true) return tx => tx.put(`results/${id}`, 'done')
        }, { concurrency, onError: fail })
        return () => worker.close()
      },
      counts: () => jobs.counts()
    }
  }
}

async function graphileQueues (port: number, require: NodeJS.Require): Promise<(name: string) => BenchQueue> {
  const [{ Logger, makeWorkerUtils, run }, { Pool }] = [require('graphile-worker'), require('pg')]
  const pgPool = new Pool({ host, port, user: 'postgres', database: 'postgres', ssl: false, max: 18, idleTimeoutMillis: 0 })
  pgPool.on('error', fail).on('connect', (client: any) => client.on('error', fail))
  const logger = new Logger(() => (level: string, message: string) => { if (level === 'error') console.error(message) })
  const utils = await makeWorkerUtils({ pgPool, logger })
  return identifier => ({
    add: payload => utils.addJob(identifier, payload),
    async addAll (payloads) {
      await utils.addJobs(payloads.map(payload => ({ identifier, payload })))
      // The planner gets its statistics now, and not in the middle of a round.
      await pgPool.query('analyze graphile_worker._private_jobs')
    },
    async work (concurrency, handler) {
      const taskList = { [identifier]: handler }
      const runner = await run({ pgPool, logger, concurrency, taskList, noHandleSignals: true, parsedCronItems: [] })
      return () => runner.stop()
    }
  })
}

function bullQueues (port: number, require: NodeJS.Require): (name: string) => BenchQueue {
  const { Queue, Worker } = require('bullmq')
  const [connection, opts] = [{ host, port }, { removeOnComplete: true }]
  return name => {
    const jobs = new Queue(name, { connection })
    return {
      add: payload => jobs.add('job', payload, opts),
      addAll: payloads => jobs.addBulk(payloads.map(data => ({ name: 'job', data, opts }))),
      async work (concurrency, handler) {
        const worker = new Worker(name, async ({ data }: { data: Payload }) => { handler(data) }, { connection, concurrency })
        await worker.on('error', fail).waitUntilReady()
        return () => worker.close()
      }
    }
  }
}
