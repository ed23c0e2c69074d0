import { acknowledge, locks, members, overwritten, recover, remove, scrub } from './cluster-routes.ts'
import { clear, del, erase, get, put, scan, watch } from './data-routes.ts'
import { object } from './fields.ts'
import type { Route } from './job.ts'
import type { RouteName } from './protocol.ts'
import { counts, dead, discard, job, jobs, queues, revive, schedules } from './queue-routes.ts'
import { isIndexedTableAt } from './raw-writes.ts'
import { restore } from './restore-route.ts'
import { snapshot } from './snapshot-route.ts'
import { check, find, row, tables } from './table-routes.ts'
import { write } from './write-route.ts'

const token: Route = (node, request, root, rights) => {
  object({})(request, 'request')
  return {
    async run (_signal, reads) {
      const isIndexedTable = rights === 'write' && await isIndexedTableAt(node, root, reads)
      return { rights, ...isIndexedTable && { isIndexedTable } }
    }
  }
}

export const routes: Readonly<Record<RouteName, Route>> = {
  ...{ get, scan, watch, put, del, clear, erase, members, remove, recover, locks, scrub, overwritten, acknowledge },
  restore,
  ...{ queues, counts, dead, revive, discard, job, jobs, schedules, token, tables, row, find, check, write, snapshot }
}

/**
 * The right that a data token needs for each route; unlisted routes are refused. List a route only if it confines every
 * key to the token's sublevel, through a `Scope`.
 */
export const dataRoutes: Readonly<Partial<Record<RouteName, 'read' | 'write'>>> = {
  ...{ get: 'read', scan: 'read', watch: 'read', put: 'write', del: 'write', clear: 'write', write: 'write' },
  ...{ token: 'read', tables: 'read', row: 'read', find: 'read', counts: 'read', job: 'read', jobs: 'read' },
  ...{ schedules: 'read', snapshot: 'read' }
}
