/**
 * The HTTP API that a monitor serves under `/admin/`, to commands and other languages (`spec/admin.md`). `server.ts`
 * authenticates a request, a route from `routes.ts` validates it into a job, and `reply.ts` sends the job's output.
 * `scope.ts` confines a token to its sublevel, and `request-memory.ts` bounds its memory.
 */
import { assertNoPlaceholder } from '../../base/placeholder.ts'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import type { DatabaseReplicator } from '../../replicator/replicator.ts'
import type { Caller, DataToken } from './data-tokens.ts'
import { DataTokens } from './data-tokens.ts'
import { readToken, TOKEN_RULE, tokenCheck } from './token.ts'

/** `route`: the path after `/admin/`. */
export type AdminListener = (route: string, request: IncomingMessage, response: ServerResponse) => void

/** Creates the listener for the admin routes. Without any token, returns null and loads nothing. */
export function adminOf (
  replicator: object, adminToken: unknown, given: readonly DataToken[] | DataTokens | undefined
): AdminListener | null {
  if (adminToken === undefined && given === undefined) return null
  const token = adminToken === undefined ? undefined : readToken(adminToken)
  if (token === null) throw new TypeError(`The option 'adminToken' must have ${TOKEN_RULE}`)
  if (token !== undefined) assertNoPlaceholder(token, 'adminToken')
  const kernel = kernelOf(replicator)
  if (kernel === null || typeof (replicator as Partial<DatabaseReplicator>).removePeer !== 'function') {
    const option = token === undefined ? 'dataTokens' : 'adminToken'
    throw new TypeError(`With the option '${option}', the first argument must be what Replicator(db) returns`)
  }
  const isAdmin = token === undefined ? () => false : tokenCheck(token)
  const dataTokens = given instanceof DataTokens ? given : new DataTokens()
  if (given !== undefined && !(given instanceof DataTokens)) dataTokens.update(given, isAdmin)
  const admin: Caller = { rights: 'admin', root: '', revoked: new AbortController().signal, requests: 0 }
  const callerOf = (header: unknown): Caller | null => dataTokens.callerOf(header) ?? (isAdmin(header) ? admin : null)
  // Load the routes now, rather than during an incident: by then a deployment may have replaced the files.
  const loading = import('./server.ts')
    .then(({ AdminServer }) => new AdminServer({ replicator: replicator as DatabaseReplicator, kernel }, callerOf))
  return (route, request, response) => { void loading.then(server => server.serve(route, request, response)) }
}
