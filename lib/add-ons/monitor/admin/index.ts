import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Replicator } from '../../../../index.ts'
import { kernelOf } from '../../../replicator/kernel/kernel.ts'
import { readToken, TOKEN_RULE, tokenCheck } from './token.ts'

/** `route`: the path after `/admin/`. */
export type AdminListener = (route: string, request: IncomingMessage, response: ServerResponse) => void

/** The admin routes of a monitor; null without a token. Only a program that has one loads them. */
export function adminOf (replicator: object, adminToken: unknown): AdminListener | null {
  if (adminToken === undefined) return null
  const token = readToken(adminToken)
  if (token === null) throw new TypeError(`The option 'adminToken' must have ${TOKEN_RULE}`)
  const kernel = kernelOf(replicator)
  if (kernel === null || typeof (replicator as Partial<Replicator>).removePeer !== 'function') {
    throw new TypeError("With the option 'adminToken', the first argument must be what Replicator(db) returns")
  }
  const isToken = tokenCheck(token)
  // Now, not in an incident: by then a deployment may have replaced the files.
  const loading = import('./server.ts')
    .then(({ AdminServer }) => new AdminServer({ replicator: replicator as Replicator, kernel }, isToken))
  return (route, request, response) => { void loading.then(server => server.serve(route, request, response)) }
}
