import { acknowledge, locks, members, overwritten, recover, remove, scrub } from './cluster-routes.ts'
import { clear, del, erase, get, put, scan, watch } from './data-routes.ts'
import type { Route } from './job.ts'
import type { RouteName } from './protocol.ts'

export const routes: Readonly<Record<RouteName, Route>> = {
  get, scan, watch, put, del, clear, erase, members, remove, recover, locks, scrub, overwritten, acknowledge
}
