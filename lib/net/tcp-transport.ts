import dns from 'node:dns'
import { connect, getDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'
import type { LookupFunction, NetConnectOpts, Socket } from 'node:net'
import type { Transport } from './transport.ts'

/** The initial connect timeout per IP address. Newer Node.js versions default to twice this. */
const ATTEMPT_MS_MIN = 250
/** The maximum connect timeout per IP address. Two fit into the dial timeout. */
const ATTEMPT_MS_MAX = 2000
/** How long a late DNS answer stays usable. Exceeds the pause between dials. */
const LATE_MS = 10_000

/**
 * Dials one peer over TCP. Node.js tries a name's addresses in order, with a timeout for all but the last. A short
 * timeout fails distant peers, and a long one never reaches the last of many addresses. So the timeout doubles after
 * each dial that hits it, up to a limit, and then starts again from the minimum.
 */
export function tcpTransport (open: (options: NetConnectOpts) => Socket = connect): Transport {
  const firstMs = Math.min(ATTEMPT_MS_MIN, getDefaultAutoSelectFamilyAttemptTimeout())
  let attemptMs = firstMs
  let socket: Socket | null = null
  const lookup = sharedLookup(() => socket?.destroyed === true)
  return (port, host) => {
    const currentMs = attemptMs
    socket = open({ port, host, lookup, autoSelectFamilyAttemptTimeout: currentMs })
    socket.once('connectionAttemptTimeout', () => {
      attemptMs = currentMs * 2 > ATTEMPT_MS_MAX ? firstMs : currentMs * 2
    })
    socket.once('connect', () => { attemptMs = currentMs })
    return socket
  }
}

/**
 * Shares one DNS lookup among successive dials of a name. The system runs few lookups concurrently, and cannot cancel
 * them. If no DNS server answers, they outlast their dials, and would pile up, delaying other lookups and the process's
 * exit.
 *
 * If only the first DNS server is dead, each lookup slightly outlasts its dial. So an answer that arrives when
 * `isGivenUp()` is true is kept for the next dial.
 */
function sharedLookup (isGivenUp: () => boolean): LookupFunction {
  type Callback = Parameters<LookupFunction>[2]
  let onAnswer: Callback | null = null
  let late: { readonly answer: Parameters<Callback>, readonly at: number } | null = null
  return (host, options, callback) => {
    const known = late
    late = null
    if (known !== null && performance.now() - known.at < LATE_MS) {
      process.nextTick(callback, ...known.answer)
      return
    }
    const isWaiting = onAnswer !== null
    onAnswer = callback
    if (isWaiting) return
    dns.lookup(host, options, (...answer) => {
      const deliver = onAnswer
      onAnswer = null
      if (isGivenUp()) late = { answer, at: performance.now() }
      else deliver?.(...answer)
    })
  }
}
