import dns from 'node:dns'
import { connect, getDefaultAutoSelectFamilyAttemptTimeout } from 'node:net'
import type { LookupFunction, NetConnectOpts, Socket } from 'node:net'
import type { Transport } from './transport.ts'

/** What one address of a name gets at first. Newer versions of Node.js would give it twice as much. */
const ATTEMPT_MS_MIN = 250
/** The longest time that one address of a name gets. Two such addresses fit into the time for a dial. */
const ATTEMPT_MS_MAX = 2000
/** How long an address counts that came too late for a dial: longer than the pause before the next one. */
const LATE_MS = 10_000

/**
 * Dials one peer over TCP. Node.js tries the addresses of a name one after the other, and gives each but the last so
 * much time. A short one is not enough for a peer that is far away, and a long one would let the last of many addresses
 * wait for ever. So each dial that fails doubles the time for the next one, up to a limit, and then it begins again.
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
 * For one name, and one dial after the other. The system looks up few names at a time, and a look-up cannot be
 * cancelled. Where no DNS server answers, each dial gives up before its look-up does: so the next one waits for the
 * same answer. Otherwise they would add up, other look-ups of the process would wait behind them, and so would its end.
 *
 * If only the first of several servers is dead, each look-up takes a little longer than a dial may: so an answer for
 * which `isGivenUp` says that it comes too late is for the next dial.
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
