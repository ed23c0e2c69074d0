import { fixedLimits, optionLimits } from '../config/limits.ts'

export interface NetLimits {
  frameBytesMax: number
  heartbeatMs: number
  failureTimeoutMs: number
  handshakeTimeoutMs: number
  dialTimeoutMs: number
  handshakesMax: number
  reconnectMinMs: number
  reconnectMaxMs: number
  failAfter: number
}

const defaults: NetLimits = {
  frameBytesMax: fixedLimits.frameBytes.value,
  heartbeatMs: 1000,
  failureTimeoutMs: optionLimits.failureTimeoutMs.value,
  handshakeTimeoutMs: fixedLimits.handshakeMs.value,
  dialTimeoutMs: fixedLimits.dialMs.value,
  // Twice as many handshakes as all other members can have in progress, so they never evict each other.
  handshakesMax: fixedLimits.handshakes.value,
  reconnectMinMs: fixedLimits.reconnectMinMs.value,
  reconnectMaxMs: fixedLimits.reconnectMaxMs.value,
  failAfter: optionLimits.failAfter.value
}

// Far below the overflow of Node.js timers, because multiples of these limits are used too.
const timerMsMax = 0x0fffffff

/** Applies the defaults. Throws a TypeError for an invalid limit. */
export function netLimits (options: Partial<NetLimits>): NetLimits {
  const limits = { ...defaults }
  for (const name of Object.keys(defaults) as Array<keyof NetLimits>) {
    const value = options[name]
    if (value === undefined) continue
    const max = name === 'failAfter' ? Infinity : name === 'frameBytesMax' ? 0xffffff00 : timerMsMax
    if (typeof value !== 'number' || !(value >= 1 && value <= max) || (value % 1 !== 0 && value !== Infinity)) {
      throw new TypeError(`The option '${name}' must be an integer from 1 to ${max}`)
    }
    limits[name] = value
  }
  return limits
}
