/** A step of a deployment: a member is replaced from a damaged source, while a healthy member is away. */
import { toText } from '../../../lib/tools/sim/disk.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import { decodeIdentity, identityKey } from '../../../lib/store/layout.ts'
import { damage } from './damage.ts'
import type { Fleet } from './fleet.ts'
import { DEAD_AFTER_MS } from './fleet.ts'

const KEY = 'precious'
const VALUE = 'good'
const decoder = new TextDecoder()

function idOf ({ disk }: SimMachine): string | null {
  const record = disk.get(toText(identityKey))
  return record === undefined ? null : decodeIdentity(record).id
}

function holdsValue ({ disk }: SimMachine): boolean { return decoder.decode(disk.get(KEY)) === VALUE }

/** Writes the key until all of these machines have stored it. */
async function writeEverywhere (fleet: Fleet, random: Random, machines: readonly SimMachine[]): Promise<void> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const machine = random.pick(machines)
    let isWritten = false
    // A write that is rejected is tried again.
    if (machine.up) machine.db.put(KEY, VALUE).then(() => { isWritten = true }, () => {})
    if (await fleet.until(() => isWritten && machines.every(holdsValue), 3000)) return
  }
  throw new Error(`The key could not be written: ${fleet.describe()}`)
}

/** Throws if the last good copy of a value is lost, or a healthy member is blamed. Ends the dispute with a write. */
export async function copyFromDamagedSource (fleet: Fleet, random: Random, settle: () => Promise<void>): Promise<void> {
  await writeEverywhere(fleet, random, fleet.deployed)
  await settle()
  const source = random.pick(fleet.deployed)
  const healthy = random.pick(fleet.deployed.filter(machine => machine !== source))
  const replaced = random.pick(fleet.deployed.filter(machine => machine !== source && machine !== healthy))
  const id = idOf(healthy)
  const { onError } = healthy
  let isBlamed = false
  healthy.onError = (error: Error & { code?: string }) => {
    isBlamed ||= error.code === 'LEVEL_DAMAGED'
    onError?.(error)
  }

  // The store must hold the key durably: a start applies the rest of the log again, which would undo the damage.
  await fleet.terminate([source])
  fleet.start(source)
  await settle()
  replaced.kill()
  replaced.wipe()
  await fleet.wait(1500)
  damage(source, random.pick(['flip', 'lose'] as const), KEY)
  await fleet.terminate([healthy])
  fleet.start(replaced)
  await fleet.wait(1000 + random.below(DEAD_AFTER_MS / 4))
  if (random.chance(0.5)) {
    replaced.cutPower()
    fleet.start(replaced)
  }
  fleet.start(healthy)
  await fleet.wait(2 * DEAD_AFTER_MS)

  // Other faults may have kept it away for so long that it was removed. It then keeps its old data aside.
  const isSameMember = idOf(healthy) === id
  if (isSameMember && !holdsValue(healthy)) throw new Error(`${healthy.name} has lost the last good copy of a value`)
  if (isSameMember && isBlamed) throw new Error(`${healthy.name} is healthy, and was blamed`)
  healthy.onError = onError

  await writeEverywhere(fleet, random, [source, healthy])
  // A node that has found one member against one has stopped, and joins at its next start.
  if (replaced.up && replaced.replicator.status === 'failed') replaced.kill()
  fleet.start(replaced)
  await settle()
}
