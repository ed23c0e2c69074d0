import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Nemesis } from '../harness/nemesis.ts'
import { leftOutMax } from '../harness/option-moves.ts'
import { pauseBound } from './pauses.ts'
import type { SimSettings } from '../harness/settings.ts'
import type { ChronicSettings } from '../harness/trials.ts'

/** So often in a row the others have to commit something. */
const ROUNDS = 3
/** How long they may take for that where they cannot go on without those in trouble: there are back-offs of up to 30 s. */
const PATIENCE_MS = 60_000
/** The bound leaves out the time that messages and syncs take: so many of them, of about this size, for each view. */
const VIEW_CHANGE_STEPS = 15
const MESSAGE_BYTES = 500
/** A machine that cannot be left out needs so much time in between, to connect again. */
const CALM_MS = 20_000

export interface WearParts {
  readonly cluster: SimCluster
  readonly nemesis: Nemesis
  /** A client of this machine writes something, with so many bytes more than it takes. Resolves when it is settled. */
  write (machine: SimMachine, bytes?: number): Promise<void>
}

/**
 * The same trouble again and again, which no time-out and no back-off ends: all other members get on under it, and
 * within the bound on write pauses if they are enough without those in trouble. Returns what is wrong.
 */
export async function steadyTrouble (
  members: readonly SimMachine[], settings: SimSettings, parts: WearParts
): Promise<string | null> {
  const { cluster, nemesis, write } = parts
  const { chronic, failureTimeoutMs, delayMaxMs, syncMs, bandwidth, changes, durability } = settings
  const leads = chronic?.whom === 'coordinator'
  const troubled = members.find(machine => machine.replicator.stats().isCoordinator === leads)
  if (chronic === null || troubled === undefined || members.length < 2) return null
  const others = members.filter(machine => machine !== troubled)
  const isOneDead = chronic.dead && changes === null && leftOutMax(members) > 0
  const dead = isOneDead ? others.splice(-1) : []
  if (isOneDead) nemesis.leaveOut(dead)

  const { world } = cluster
  const spare = leftOutMax(members) - dead.length
  const shaky = [troubled, ...chronic.twice && spare > 1 ? others.splice(-1) : []]
  const names = shaky.map(({ name }) => name).join(' and ')
  const what = `${names} ${chronic.kind} again and again${isOneDead ? `, and ${dead[0]?.name} is gone` : ''}`
  world.say(`from now on, ${what}`)
  const isNeeded = spare < shaky.length
  const leastMs = isNeeded && (isDeath(chronic) || chronic.forMs > failureTimeoutMs / 2) ? CALM_MS : 0
  const mayHurry = isDeath(chronic) && !isNeeded
  const calmMs = Math.max(chronic.everyMs - chronic.forMs, mayHurry ? 0 : 30 * (delayMaxMs + syncMs), leastMs)
  const often = { ...chronic, everyMs: chronic.forMs + calmMs }
  const ends = shaky.map((machine, i) => repeat(machine, often, cluster, nemesis, new Random(settings.seed ^ 0xdead ^ i)))
  const committedOn = (machine: SimMachine): number => machine.up ? machine.replicator.stats().committed : 0
  const committed = (): number => Math.max(...others.map(committedOn))

  // After a crash, a log in memory proves nothing; and where members change, `leftOutMax` does not know who is needed.
  const isBounded = !isNeeded && durability === 'disk' && changes === null
  const longestTimeoutMs = Math.max(...members.map(({ options }) => options.failureTimeoutMs ?? failureTimeoutMs))
  const failing = shaky.length + dead.length
  const limitMs = isBounded
    ? pauseBound(failing, longestTimeoutMs) + failing * VIEW_CHANGE_STEPS * (delayMaxMs + syncMs + MESSAGE_BYTES / bandwidth)
    : PATIENCE_MS + 10 * failureTimeoutMs + 3 * (chronic.forMs + calmMs)
  const stepMs = isBounded ? Math.max(1000, failureTimeoutMs) / 4 : 1000 + failureTimeoutMs
  const restMs = isBounded ? 2 * stepMs : 10 * failureTimeoutMs
  const until = world.now + (isBounded ? ROUNDS * (1000 + 10 * failureTimeoutMs) : 0)

  for (let round = 0; round < ROUNDS || world.now < until; round++) {
    const [before, began] = [committed(), world.now]
    while (committed() <= before) {
      if (world.now - began > limitMs) return `nothing is committed for ${Math.round(limitMs)} ms while ${what}`
      for (const machine of others) write(machine)
      await cluster.run(() => false, stepMs)
    }
    await cluster.run(() => false, restMs)
  }

  for (const end of ends) end()
  nemesis.letIn()
  return null
}

/** Returns a function that ends it. */
function repeat (machine: SimMachine, chronic: ChronicSettings, { world }: SimCluster, nemesis: Nemesis, random: Random): () => void {
  const { kind, forMs, everyMs } = chronic
  let over = false
  const begin = (): void => {
    if (over) return
    nemesis.trouble(machine, kind, true)
    // A process that ends does so at any point of what it does.
    const calmMs = (everyMs - forMs) * (isDeath(chronic) ? 2 * random.next() : 1)
    world.schedule(forMs, 'the end of some trouble', () => {
      if (over) return
      nemesis.trouble(machine, kind, false)
      world.schedule(calmMs, 'the same trouble', begin)
    })
  }
  begin()
  return () => {
    over = true
    nemesis.trouble(machine, kind, false)
  }
}

function isDeath ({ kind }: ChronicSettings): boolean {
  return kind === 'die' || kind === 'close'
}
