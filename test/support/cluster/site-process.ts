/** One node of a site that takes part in an exchange. Its parent tells it what to write. */
import { createHash } from 'node:crypto'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import type { BucketOptions, ExchangeOptions } from '../../../lib/add-ons/exchange/index.ts'
import { exchange, s3 } from '../../../lib/add-ons/exchange/index.ts'

export interface SiteConfig {
  readonly location: string
  readonly replicator: ReplicatorOptions
  readonly exchange: ExchangeOptions
  readonly bucket?: BucketOptions
  /** Where other sites reach this one. */
  readonly listen?: { host: string, port: number }
}

export type Operation = { type: 'put', key: string, value: string } | { type: 'del', key: string }
export type Calls = typeof calls
/** The answer to a call, or, without an id, an error that the exchange or the replicator has reported. */
export interface Answer { id?: number, result?: unknown, error?: string }

const config = JSON.parse(process.argv[2] as string) as SiteConfig
const say = (answer: Answer): void => { process.send?.(answer) }
const textOf = (error: Error & { code?: string }): string => `${error.code ?? error.name}: ${error.message}`
const onError = (error: Error): void => { say({ error: textOf(error) }) }

const db = new ClassicLevel(config.location)
const replicator = Replicator(db, config.replicator)
replicator.on('error', onError)
const { host, port } = config.replicator
if (host !== undefined && port !== undefined) await replicator.listen({ host, port })
const sync = exchange(replicator, { db: replicator.db, ...config.exchange, ...config.bucket && { folder: s3(config.bucket) }, onError })
if (config.listen !== undefined) await sync.listen(config.listen)

const calls = {
  batch: async (operations: Operation[]) => { await db.batch(operations) },
  flush: async () => { await sync.flush() },
  /** Each key, with the start of its value and a digest of all of it. */
  contents: async () => (await db.iterator().all()).map(([key, value]): [string, string] => {
    return [key, `${value.split('|', 1)[0]}|${createHash('sha256').update(value).digest('base64')}`]
  }),
  peakBytes: async () => process.resourceUsage().maxRSS * 1024
}

process.on('disconnect', () => { process.exit(1) })
process.on('message', ({ id, method, argument }: { id: number, method: keyof Calls, argument: never }) => {
  calls[method](argument).then(result => { say({ id, result }) }, (error: Error) => { say({ id, error: textOf(error) }) })
})
say({ id: 0 })
