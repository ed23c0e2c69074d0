/** Which of the program's ports a forwarded port leads to, given the forwards of the active machine. */
import type { ForwardRecord } from '../../add-ons/monitor/program-records.ts'
import { isLoopback } from './loopback.ts'
import type { Forward } from './messages.ts'

export function recordOf ({ host, port, target }: Forward): ForwardRecord {
  return { port, target, isLoopback: isLoopback(host) }
}

/**
 * A port leads to its own PROGRAM_PORT, unless the active machine has a counterpart: its forward with the same PORT.
 * Nodes on one machine cannot share a PORT, so there it is the one in the same position. A port that is open to the
 * network is never the counterpart of one on loopback. Null stands for a port that would lead to a forwarder.
 */
export function targetsOf (
  own: readonly ForwardRecord[], active: readonly ForwardRecord[], isHere: boolean
): Array<number | null> {
  const arePaired = isHere && own.length === active.length && !own.some(a => active.some(b => a.target === b.target))
  const forwarded = [...active, ...isHere ? own : []].map(({ port }) => port)
  return own.map((forward, i) => {
    const counterparts = [...active.filter(({ port }) => port === forward.port), ...arePaired ? [active[i]] : []]
    const { target } = counterparts.find(other => other?.isLoopback === forward.isLoopback) ?? forward
    return forwarded.includes(target) ? null : target
  })
}
