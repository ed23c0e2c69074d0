import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import type { SimSettings } from './settings.ts'
import type { WearParts } from '../checkers/steady-trouble.ts'

const BYTES = 40_000
/** So many failure time-outs a value takes to the coordinator, and as many from there. */
const TIME_OUTS = 3
/**
 * A write needs so many failure time-outs, and so many delays of a link: where those vary much, the send window can stay
 * at a fortieth of the value for each round trip.
 */
const TIME_OUTS_MIN = 40
/** With less, it may be refused at once. */
const QUEUE_MIN = 100
/** An acknowledged write may wait for the next tick to be applied. */
const APPLY_MS = 200

/** On slow lines, a large value is written on each member, while the others go on writing: it commits. Returns what is wrong. */
export async function largeValue (
  members: readonly SimMachine[], settings: SimSettings, { cluster, write }: WearParts
): Promise<string | null> {
  const { failureTimeoutMs, writeTimeoutMs, delayMaxMs, queueMax = Infinity } = settings
  const neededMs = TIME_OUTS_MIN * Math.max(failureTimeoutMs, delayMaxMs)
  if (!settings.largeValue || writeTimeoutMs < neededMs || queueMax < QUEUE_MIN) return null
  const { behaviour } = cluster.fabric
  const { bandwidth } = behaviour
  behaviour.bandwidth = BYTES / (TIME_OUTS * failureTimeoutMs)
  cluster.world.say('from now on, lines are slow')
  for (const machine of members) {
    const underWay = new Set([machine])
    const goOn = async (other: SimMachine): Promise<void> => {
      while (underWay.size > 0) {
        await write(other)
        await new Promise<void>(resolve => { cluster.world.schedule(failureTimeoutMs / 2, 'goes on writing', resolve) })
      }
    }
    for (const other of members) if (other !== machine) void goOn(other)
    await cluster.until(write(machine, BYTES))
    underWay.clear()
    const isStored = (): boolean => members.some(({ disk }) => (disk.get(`last-${machine.name}`)?.length ?? 0) > BYTES)
    if (!await cluster.run(isStored, APPLY_MS)) return `a large value on ${machine.name} takes too long on its way`
  }
  behaviour.bandwidth = bandwidth
  return null
}
