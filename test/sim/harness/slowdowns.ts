import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'

/** Makes a machine slow from now on. Returns a function that ends it. */
export type Slowdown = (machine: SimMachine, cluster: SimCluster) => () => void

export const freezes: Slowdown = machine => {
  machine.pause()
  return () => { machine.resume() }
}

/** The process stands still for `forMs` in each `everyMs`, the first time after `afterMs`. */
export function stutters (forMs: number, everyMs: number, afterMs = 0): Slowdown {
  return (machine, { world }) => {
    let isOver = false
    const turn = (pauses: boolean): void => {
      if (isOver) return
      machine[pauses ? 'pause' : 'resume']()
      world.schedule(pauses ? forMs : everyMs - forMs, 'a stutter', () => { turn(!pauses) })
    }
    world.schedule(afterMs, 'the first stutter', () => { turn(true) })
    return () => {
      isOver = true
      machine.resume()
    }
  }
}

/** Messages to and from the machine take this many times as long. */
export function hasSlowLinks (factor: number): Slowdown {
  return (machine, cluster) => {
    const setAll = (factor: number): void => {
      for (const other of cluster.machines.filter(other => other !== machine)) {
        cluster.slow(machine, other, factor)
        cluster.slow(other, machine, factor)
      }
    }
    setAll(factor)
    return () => { setAll(1) }
  }
}

/** A sync takes up to this long. */
export function hasSlowDisk (syncMs: number): Slowdown {
  return ({ behaviour }) => {
    const before = behaviour.syncMs
    behaviour.syncMs = syncMs
    return () => { behaviour.syncMs = before }
  }
}
