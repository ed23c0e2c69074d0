/** `run --health`: asks the program by HTTP whether it serves. */
import type { LookupFunction } from 'node:net'
import { isIP } from 'node:net'
import { request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { realEnvironment } from '../base/env.ts'
import { sleep } from '../base/wait.ts'
import { directAgent } from '../net/direct-agent.ts'
import { IF_SLOW, ProgramFailure } from './program-failure.ts'

const TIMEOUT_MS = 3000
/** The pause between two checks. It is shorter until the first has passed, because callers wait for that. */
const PAUSE_MS = 1000
const STARTING_PAUSE_MS = 100
/** A program that has passed counts as unhealthy after this many failures in a row. */
const FAILURES_MAX = 3
/** A program is on probation until it passes a check that begins this long after its first pass. */
const PROBATION_MS = 2000

export interface HealthCheck {
  readonly url: URL
  /** The IP addresses of this machine that stand for the URL's host, in the order in which they are tried. */
  readonly addresses: () => readonly string[]
}

export interface Health {
  /** Null while the program counts as healthy. It names no path. */
  readonly problem: string | null
  readonly isOnProbation: boolean
}

interface HealthWatch {
  readonly check: HealthCheck
  readonly hangSeconds: number
  readonly onHealth: (health: Health) => void
}

/** Rejects after `hangSeconds` without a pass, or when `done` aborts. */
export async function watchHealth ({ check, hangSeconds, onHealth }: HealthWatch, done: AbortSignal): Promise<never> {
  let firstPassAt: number | undefined
  let failures = 0
  let failingMs = 0
  for (;;) {
    const began = performance.now()
    await sleep(realEnvironment, firstPassAt === undefined ? STARTING_PAUSE_MS : PAUSE_MS, done)
    const askedAt = performance.now()
    const failure = await ask(check)
    done.throwIfAborted()
    if (failure === null) {
      firstPassAt ??= askedAt
      failures = failingMs = 0
      onHealth({ problem: null, isOnProbation: askedAt - firstPassAt < PROBATION_MS })
      continue
    }
    if (firstPassAt === undefined || ++failures >= FAILURES_MAX) {
      onHealth({ problem: `Its health check fails (${failure})`, isOnProbation: false })
    }
    // A freeze of the whole machine is no hang, so it counts only as one check.
    failingMs += Math.min(performance.now() - began, PAUSE_MS + TIMEOUT_MS)
    if (failingMs < 1000 * hangSeconds) continue
    const advice = firstPassAt === undefined ? `. Check --health, or ${IF_SLOW}` : ''
    throw new ProgramFailure(`It has not passed its health check for ${hangSeconds} s (${failure})${advice}`)
  }
}

/** Resolves with null for a status of 2xx, and otherwise with the reason. Uses no DNS, proxy or redirect. */
export function ask ({ url, addresses }: HealthCheck): Promise<string | null> {
  const lookup: LookupFunction = (_host, _options, callback) => {
    callback(null, addresses().map(address => ({ address, family: isIP(address) })))
  }
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const isSecure = url.protocol === 'https:'
  // The program's certificate is for its public name, and this connection does not leave the machine.
  const options = { agent: directAgent(isSecure), autoSelectFamily: true, lookup, rejectUnauthorized: false, signal }
  const request = isSecure ? httpsRequest : httpRequest
  const { promise, resolve } = Promise.withResolvers<string | null>()
  const onError = ({ code = 'error' }: NodeJS.ErrnoException): void => {
    resolve(signal.aborted ? `no answer within ${TIMEOUT_MS / 1000} s` : code)
  }
  request(url, options, response => {
    const { statusCode = 0 } = response.on('error', onError).resume()
    resolve(statusCode >= 200 && statusCode < 300 ? null : `status ${statusCode}`)
  }).on('error', onError).on('close', () => { resolve('no HTTP response') }).end()
  return promise
}
