/** `run --health`: asks the program by HTTP whether it serves. `health-watch.ts` judges the answers. */
import type { LookupFunction } from 'node:net'
import { isIP } from 'node:net'
import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { directAgent } from '../net/direct-agent.ts'

export const TIMEOUT_MS = 3000

export interface HealthCheck {
  readonly url: URL
  /** The IP addresses of this machine that stand for the URL's host, in the order in which they are tried. */
  readonly addresses: () => readonly string[]
}

/** The status of the response, or why there is none. */
export type Answer = number | string

/** Uses no DNS, proxy or redirect. */
export function ask ({ url, addresses }: HealthCheck): Promise<Answer> {
  const lookup: LookupFunction = (_host, _options, callback) => {
    callback(null, addresses().map(address => ({ address, family: isIP(address) })))
  }
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const isSecure = url.protocol === 'https:'
  // The program's certificate is for its public name, and this connection does not leave the machine.
  const options = { agent: directAgent(isSecure), autoSelectFamily: true, lookup, rejectUnauthorized: false, signal }
  const request = isSecure ? httpsRequest : httpRequest
  const { promise, resolve } = Promise.withResolvers<Answer>()
  const onError = ({ code = 'error' }: NodeJS.ErrnoException): void => {
    resolve(signal.aborted ? `no answer within ${TIMEOUT_MS / 1000} s` : code)
  }
  request(url, options, response => {
    const { statusCode = 0 } = response.on('error', onError).resume()
    resolve(statusCode)
  }).on('error', onError).on('close', () => { resolve('no HTTP response') }).end()
  return promise
}
