import http from 'node:http'
import https from 'node:https'

/**
 * Returns an agent for one request, on a new connection and without a proxy. `agent: false` is no substitute: for it,
 * Node.js calls the constructor of the global agent, which an application may have replaced with that of a proxy.
 */
export function directAgent (isSecure: boolean): http.Agent {
  return isSecure ? new https.Agent() : new http.Agent()
}
