import test from 'tape'
import type { DialContext, Sources } from '../../lib/net/links/dial-set.ts'
import { ADDRESSES_MAX, keyOf, toDial, toRemember } from '../../lib/net/links/dial-set.ts'
import type { Address } from '../../lib/net/network.ts'
import { Random } from '../../lib/tools/sim/index.ts'
import { peer } from '../unit/net/links/rig.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'

const CASES = 600

/** Few addresses in some cases, so that the sources overlap; far more than the limit in others. */
function draw (random: Random): { sources: Sources, situation: DialContext } {
  const size = random.pick([4, 12, 300])
  const address = (): Address => ({ host: `h${random.below(size)}`, port: 1 })
  const some = <T>(most: number, make: () => T): T[] => Array.from({ length: random.below(Math.min(size, most) + 1) }, make)
  const ids = ['me', 'a', 'b', 'c', 'd']
  const failed = new Map(some(100, () => [keyOf(address()), 1 + random.below(1000)] as const))
  const remembered = new Map(some(90, address).map(each => [keyOf(each), { address: each, id: random.pick([...ids, null]) }]))
  const maybe = (): Address | null => random.chance(0.7) ? address() : null
  return {
    sources: { configured: some(ADDRESSES_MAX, address), dns: some(90, address), advertised: some(90, address), remembered: [...remembered.values()] },
    situation: {
      self: 'me',
      own: maybe(),
      members: random.chance(0.2) ? null : ids.filter(() => random.chance(0.6)),
      sessions: ids.slice(1).filter(() => random.chance(0.6)).map(id => ({ address: maybe(), peer: peer(id, { address: maybe() }) })),
      failedAt: each => failed.get(keyOf(each)) ?? 0
    }
  }
}

/** The names of the properties that do not hold. */
function violations (sources: Sources, situation: DialContext): string[] {
  const { own, members, sessions, failedAt } = situation
  const keys = (addresses: ReadonlyArray<Address | null>): Set<string> => new Set(addresses.filter(each => each !== null).map(keyOf))
  const result = toDial(sources, situation)
  const dialled = keys(result)
  const configured = keys(sources.configured)
  const connected = sessions.map(({ peer }) => peer.id)
  const missing = (members ?? []).filter(id => id !== 'me' && !connected.includes(id))
  const occupied = keys(sessions.flatMap(({ address, peer }) => [address, peer.address]))
  const live = [...sources.dns, ...sources.advertised.filter(each => !occupied.has(keyOf(each)))]
  const places = sources.remembered.filter(({ id }) => id !== 'me')
  const awaited = places.filter(({ id }) => id !== null && missing.includes(id)).map(({ address }) => address)
  const wanted = [...live, ...awaited].filter(each => own === null || keyOf(each) !== keyOf(own))
  const leftOut = wanted.filter(each => !dialled.has(keyOf(each)))
  const learned = result.filter(each => !configured.has(keyOf(each)))
  const [named, current] = [keys([...live, ...places.map(({ address }) => address)]), keys(live)]
  const kept = toRemember(sources.remembered, situation)
  const properties = {
    'bounded, and each once': result.length <= ADDRESSES_MAX && dialled.size === result.length && kept.length <= ADDRESSES_MAX,
    'all that is configured': [...configured].every(key => dialled.has(key)),
    'only what a source names': learned.every(each => named.has(keyOf(each))),
    'not its own': own === null || !keys(learned).has(keyOf(own)),
    'all that is wanted, if there is room': leftOut.length === 0 || result.length === ADDRESSES_MAX,
    'none waits for one that failed later': leftOut.every(each => learned.every(other => failedAt(other) <= failedAt(each))),
    'no dead memory in a complete cluster': members === null || missing.length > 0 || learned.every(each => failedAt(each) === 0 || current.has(keyOf(each))),
    'forgetting changes nothing': JSON.stringify(toDial({ ...sources, remembered: kept }, situation)) === JSON.stringify(result)
  }
  return Object.entries(properties).filter(([, holds]) => !holds).map(([name]) => name)
}

test('the dial set has its properties, whatever the sources say', { timeout: 60_000 }, async (t) => {
  const found: string[] = []
  const sizes = new Set<number>()
  for (const seed of seedsOr(1, CASES)) {
    const { sources, situation } = draw(new Random(seed))
    found.push(...violations(sources, situation).map(name => `seed ${seed}: ${name}`))
    sizes.add(toDial(sources, situation).length)
  }
  t.same(found.slice(0, 5), [])
  if (hasDefaultSeeds) t.ok(sizes.has(1) && sizes.has(ADDRESSES_MAX), 'small sets and full ones were drawn')
})
