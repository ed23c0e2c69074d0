/** Steps of a deployment that copy or roll back the disks of running members. */
import { codes } from '../../../lib/base/errors.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import type { Fleet } from './fleet.ts'

type Settle = () => Promise<void>

/** A machine that is down, with an image of the running `original`, its peers, and an address and a name of its own. */
export function cloneOf (fleet: Fleet, original: SimMachine, image = original.image()): SimMachine {
  const { cluster } = fleet
  const clone = cluster.addMachine(`clone${cluster.machines.length}`, original.peers, original.options)
  clone.discovery = original.discovery
  clone.restore(image)
  return clone
}

/** Clones of all deployed machines that list only one another. No client writes to them. */
export function testCopyOf (fleet: Fleet): SimMachine[] {
  const clones = fleet.deployed.map(original => cloneOf(fleet, original))
  for (const clone of clones) {
    clone.discovery = []
    clone.peers = clones.map(({ name }) => name)
    fleet.withoutClients.add(clone)
  }
  return clones
}

/** The first event since number `from` that shows one of these machines to be taken for a clone. */
function staleEventOf (fleet: Fleet, machines: readonly SimMachine[], from: number): Fleet['events'][number] | undefined {
  return fleet.events.slice(from).find(({ machine, error }) =>
    (error as { code?: string } | undefined)?.code === codes.staleIdentity &&
    machines.some(({ name }) => name === machine))
}

function assertKept (fleet: Fleet, originals: readonly SimMachine[], from: number): void {
  const event = staleEventOf(fleet, originals, from)
  if (event !== undefined) throw new Error(`the original ${event.machine} has lost its place: ${event.message}`)
}

/** Damage is repaired once an hour, and a stale identity counts as damage. */
function unrepaired (fleet: Fleet): SimMachine[] {
  return fleet.deployed.filter(({ disk }) => disk.autopilot.state?.repairedAt == null)
}

async function restart (fleet: Fleet, machine: SimMachine, settle: Settle): Promise<void> {
  await fleet.terminate([machine])
  fleet.start(machine)
  await settle()
}

export const cloneSteps = {
  /** The service is scaled out with the image of a member. */
  async cloneOne (fleet: Fleet, random: Random, settle: Settle): Promise<void> {
    if (unrepaired(fleet).length === 0) return
    const { cluster } = fleet
    const [originals, from] = [fleet.deployed, fleet.events.length]
    const original = random.pick(unrepaired(fleet))
    const image = original.image()
    await fleet.wait(random.below(1000))
    await settle()

    const clone = cloneOf(fleet, original, image)
    const all = [...originals, clone]
    const isWhole = (): boolean => all.every(a => a.up && all.every(b => !cluster.fabric.isCut(a.name, b.name)))
    const hasStopped = (): boolean => staleEventOf(fleet, [clone], from) !== undefined
    fleet.deploy(all)
    fleet.start(clone)
    await cluster.run(() => hasStopped() || !isWhole())
    assertKept(fleet, originals, from)
    if (!hasStopped()) {
      if (isWhole()) throw new Error(`the clone has kept its identity: ${fleet.describe()}`)
      // A clone whose original does not answer is outside the failure model.
      clone.kill()
      clone.wipe()
      fleet.start(clone)
    }
    await settle()
    await restart(fleet, original, settle)
    assertKept(fleet, originals, from)
    fleet.undeploy(clone)
    await fleet.terminate([clone])
  },

  /** The whole cluster is copied for a test, whatever state the originals are in. */
  async cloneAll (fleet: Fleet, random: Random, settle: Settle): Promise<void> {
    const [originals, from] = [fleet.deployed, fleet.events.length]
    const clones = testCopyOf(fleet)
    const away = random.pick(originals)
    if (random.chance(0.5)) away.kill()
    for (const clone of clones) {
      await fleet.wait(random.below(500))
      clone.start()
    }
    await fleet.wait(1000)
    fleet.start(away)
    await settle()
    await restart(fleet, random.pick(originals), settle)
    assertKept(fleet, originals, from)
    for (const clone of clones) {
      clone.kill()
      clone.wipe()
    }
  },

  /** A virtual machine is reverted to a snapshot that was taken while it ran, before its last restart. */
  async revert (fleet: Fleet, random: Random, settle: Settle): Promise<void> {
    if (unrepaired(fleet).length === 0) return
    const machine = random.pick(unrepaired(fleet))
    const image = machine.image()
    await restart(fleet, machine, settle)
    await fleet.wait(100 + random.below(1000))
    await settle()
    machine.cutPower()
    machine.restore(image)
    fleet.start(machine)
  }
}
