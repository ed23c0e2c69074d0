import type { Feature } from './part.ts'
import { adapters } from './parts/adapters.ts'
import { archives } from './parts/archives.ts'
import { dumps } from './parts/dumps.ts'
import { exchanges } from './parts/exchanges.ts'
import { feeds } from './parts/feeds.ts'
import { keys } from './parts/keys.ts'
import { deadJobs, queues, schedules } from './parts/queues.ts'
import { requests } from './parts/requests.ts'
import { sql, tables } from './parts/tables.ts'
import { transfers } from './parts/transfers.ts'

export const features: Readonly<Record<string, Feature>> = {
  keys, tables, sql, queues, schedules, 'dead-jobs': deadJobs, adapters, archives, exchanges, feeds, transfers, dumps, requests
}

export function featureNamed (name: string): Feature {
  const feature = features[name]
  if (feature === undefined) throw new Error(`There is no feature ${name}`)
  return feature
}
