/** A node with its directory, against the same node with an empty one. See spec/autopilot.md. */
import test from 'tape'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { DEAD_AFTER_MS, FAILURE_MS, Fleet } from './harness/fleet.ts'

const timeout = 300_000
/** Below `deadAfterMs`, so that waiting for that fails. */
const LIMIT_MS = DEAD_AFTER_MS - 2000
/** For the refusal, the probe and the move. */
const SLACK_MS = FAILURE_MS

type Image = ReturnType<SimMachine['image']>

interface Identity {
  readonly members: number
  /** Returns the directory that `node` is to start with. `node` is down afterwards. */
  take (fleet: Fleet, node: SimMachine, other: SimMachine): Promise<Image>
}

async function replaceDisk (fleet: Fleet, machine: SimMachine): Promise<Image> {
  machine.kill()
  const image = machine.image()
  machine.wipe()
  fleet.start(machine)
  await fleet.settle()
  return image
}

async function imageBeforeRestart (fleet: Fleet, machine: SimMachine): Promise<Image> {
  const image = machine.image()
  for (let i = 0; i < 2; i++) await fleet.roll([machine])
  return image
}

const identities: Record<string, Identity> = {
  'its own': { members: 3, take: async (_, node) => { node.kill(); return node.image() } },
  'an old image of its own': { members: 3, take: (fleet, node) => imageBeforeRestart(fleet, node) },
  'an earlier one of its name': { members: 3, take: (fleet, node) => replaceDisk(fleet, node) },
  'an earlier one of another name': { members: 3, take: (fleet, _, other) => replaceDisk(fleet, other) },
  'that of a member that answers': { members: 3, take: async (_, __, other) => other.image() },
  'that of a member that has just repaired itself': {
    members: 3,
    async take (fleet, _, other) {
      other.kill()
      fleet.damage(other)
      fleet.start(other)
      await fleet.settle()
      await fleet.wait(100)
      return other.image()
    }
  },
  'that of a member that is down': {
    members: 5,
    async take (_, __, other) {
      other.kill()
      return other.image()
    }
  },
  'an old image of a member that is down': {
    members: 5,
    async take (fleet, _, other) {
      const image = await imageBeforeRestart(fleet, other)
      other.kill()
      return image
    }
  }
}

const states = {
  intact: (image: Image) => image.autopilot ?? {},
  missing: () => ({}),
  unreadable: () => ({ state: { cluster: '', id: '', repairedAt: null, expulsions: [] } })
} satisfies Record<string, (image: Image) => Image['autopilot']>

type Directory = 'deleted' | { readonly isDamaged: boolean, readonly state: keyof typeof states }

/** How long the node takes to be ready; Infinity beyond the limit. */
async function returnMs (identity: Identity, seed: number, directory: Directory): Promise<number> {
  const fleet = new Fleet(seed)
  fleet.members = identity.members
  const machines = fleet.add(identity.members)
  await fleet.settle()
  await fleet.wait(300)
  const [node, other] = [0, 1].map(i => machines[(seed + i) % machines.length]) as [SimMachine, SimMachine]
  const image = await identity.take(fleet, node, other)
  if (node.up) node.kill()
  if (directory === 'deleted') node.wipe()
  else {
    node.restore({ ...image, autopilot: states[directory.state](image) })
    if (directory.isDamaged) fleet.damage(node)
  }
  const { world } = fleet.cluster
  const startedAt = world.now
  fleet.start(node)
  if (!await fleet.until(() => node.replicator.status === 'ready', LIMIT_MS)) return Infinity
  const tookMs = Math.round(world.now - startedAt)
  fleet.deploy(machines.filter(({ up }) => up))
  const lost = await fleet.lost()
  if (lost.length > 0 || fleet.clusterIds.size > 1) throw new Error(`Lost: ${lost.join(', ')}; ${fleet.describe()}`)
  return tookMs
}

for (const [seed, [name, identity]] of Object.entries(identities).entries()) {
  test(`a node is back as quickly as an empty one, with this identity: ${name}`, { timeout }, async t => {
    const emptyMs = await returnMs(identity, seed, 'deleted')
    t.ok(emptyMs < LIMIT_MS, `an empty one takes ${emptyMs} ms`)
    for (const isDamaged of [false, true]) {
      for (const state of Object.keys(states) as Array<keyof typeof states>) {
        const ms = await returnMs(identity, seed, { isDamaged, state })
        t.ok(ms <= emptyMs + SLACK_MS, `${isDamaged ? 'damaged' : 'sound'} store, ${state} state: ${ms} ms`)
      }
    }
  })
}

test('damaged data of an unknown cluster stay, until the option cluster names it', { timeout }, async t => {
  const [fleet, a] = await Fleet.founded(1)
  const [added] = fleet.add(1) as [SimMachine]
  await fleet.settle()
  await fleet.terminate([added])
  added.restore({ ...added.image(), autopilot: {} })
  fleet.damage(added)
  fleet.start(added)
  await fleet.wait(3000)
  t.match(added.replicator.stats().waitingFor, /keeps its data until a cluster has a member with its name/)
  added.kill()
  added.options = { cluster: a.replicator.stats().cluster }
  fleet.start(added)
  t.ok(await fleet.settle(LIMIT_MS), fleet.describe())
})

test('the data of another cluster stay, sound or damaged', { timeout }, async t => {
  const [elsewhere, stranger] = await Fleet.founded(2)
  await elsewhere.wait(300)
  for (const isDamaged of [false, true]) {
    const [fleet, a] = await Fleet.founded(3)
    a.kill()
    a.restore(stranger.image())
    if (isDamaged) fleet.damage(a)
    fleet.start(a)
    await fleet.wait(3000)
    t.deepEqual([a.replicator.status, a.disk.autopilot.damaged, a.disk.autopilot.removed], ['notready', undefined, undefined])
  }
})
