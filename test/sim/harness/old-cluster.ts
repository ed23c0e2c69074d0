import { toText } from '../../../lib/tools/sim/disk.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import { acceptedKey, decodeView, decodePromise, encodeView, encodePromise, viewKey, promiseKey } from '../../../lib/store/layout.ts'
import type { Nemesis } from './nemesis.ts'
import { leftOutMax } from './option-moves.ts'

const [vow, view, accepted] = [promiseKey, viewKey, acceptedKey].map(toText) as [string, string, string]
/** For founding a cluster, where no mistake of a person is in the way; and for going on without a member. */
const FOUNDING_MS = 20_000
/** So many go by while a member is away for a few years, with a line that flaps. */
const AWAY_EPOCHS = 5_000_000

/** Lets these found a cluster, and then so many epochs go by; in some runs, the last of them while one member is away. */
export async function grow (cluster: SimCluster, founders: readonly SimMachine[], nemesis: Nemesis, epochs: number, random: Random): Promise<void> {
  for (const machine of founders) machine.start()
  await cluster.run(() => founders.every(({ replicator }) => replicator.status === 'ready'), FOUNDING_MS)
  const belongs = ({ disk }: SimMachine): boolean => disk.get(view) !== undefined
  const members = founders.filter(belongs)
  const away = leftOutMax(members) > 0 && random.chance(0.5) ? members.at(-1) : undefined
  const isExcluded = away !== undefined && await goOnWithout(cluster, members, away, nemesis)
  for (const machine of founders) nemesis.kill(machine)
  cluster.world.say(`${epochs} epochs go by`)
  // Others may have come to belong to it meanwhile.
  for (const machine of founders.filter(belongs)) age(machine, isExcluded && machine === away ? Math.max(0, epochs - AWAY_EPOCHS) : epochs)
}

async function goOnWithout (cluster: SimCluster, members: readonly SimMachine[], away: SimMachine, nemesis: Nemesis): Promise<boolean> {
  const { id } = away.replicator.stats()
  nemesis.kill(away)
  const others = members.filter(machine => machine !== away)
  return await cluster.run(() => others.every(({ replicator }) => !replicator.stats().live.includes(id)), FOUNDING_MS)
}

/** What a machine knows was so many epochs later. */
function age ({ disk }: SimMachine, epochs: number): void {
  const later = <T extends { readonly epoch: number }>(key: string, decode: (record: Uint8Array) => T, encode: (record: T) => Uint8Array): void => {
    const record = disk.get(key)
    if (record === undefined) return
    const was = decode(record)
    disk.sync(disk.write([{ key, value: encode({ ...was, epoch: was.epoch + epochs }) }]))
  }
  later(vow, decodePromise, encodePromise)
  later(view, decodeView, encodeView)
  later(accepted, decodeView, encodeView)
}
