/** Chooses which calls run together, and where. */
import { Random } from '../../../lib/tools/sim/index.ts'
import type { Call } from './calls.ts'
import { calls } from './calls.ts'
import type { Wave } from './compare.ts'
import type { Mode, PlannedCall } from './modes.ts'
import { modes } from './modes.ts'
import type { PlaceName } from './scene.ts'

interface Kind {
  readonly name: string
  readonly mode: Wave['mode']
  readonly sharesKeys?: boolean
  readonly hasFailover?: boolean
  /** The names of its calls. Default: all that the mode can run. */
  readonly only?: RegExp
}

const modeNames = Object.keys(modes) as Array<Wave['mode']>

const kinds: readonly Kind[] = [
  ...modeNames.map(mode => ({ name: `own keys, ${mode}`, mode })),
  ...modeNames.filter(mode => !('isOneTx' in modes[mode])).map(mode => ({ name: `same keys, ${mode}`, mode, sharesKeys: true })),
  { name: 'increments of one key', mode: 'outside', sharesKeys: true, only: /^db.increment/ },
  { name: 'one lock', mode: 'outside', sharesKeys: true, only: /^lock/ },
  { name: 'failover, contended', mode: 'contended', sharesKeys: true, hasFailover: true },
  { name: 'failover, outside', mode: 'outside', sharesKeys: true, hasFailover: true, only: /^(db|rows|jobs)/ }
]

const placings: readonly PlaceName[][] = [
  ['client'], ['member'], ['observer'], ['tenant', 'other tenant'], ['client', 'other client'], ['member', 'observer', 'client']
]

/** One wave of each kind. Six consecutive seeds take each kind to all places. */
export function randomWaves (seed: number, casesPerWave: number): Wave[] {
  const random = new Random(seed)
  return kinds.map(({ name, mode, sharesKeys = false, hasFailover = false, only = /./ }, index) => {
    const { needsTx, isOneTx = false }: Mode = modes[mode]
    const places = placings[(seed + index) % placings.length]!
    const isAtomic = (call: Call): boolean => call.isAtomic || (call.takesTx && mode !== 'outside')
    const usable = calls.filter(call => only.test(call.name) && (call.takesTx || !needsTx) && (isAtomic(call) || !sharesKeys))
    const cases = Array.from({ length: casesPerWave }, () => {
      const [{ family }, place] = [random.pick(usable), random.pick(places)]
      return Array.from({ length: random.pick([2, 3]) }, (_, i): PlannedCall => ({
        call: random.pick(usable.filter(call => !sharesKeys || call.family === family)),
        place: isOneTx ? place : random.pick(places),
        keys: sharesKeys ? 0 : i,
        state: random.pick(['absent', 'permanent', 'expiring'] as const),
        delay: random.chance(0.6) ? 0 : Math.ceil(8 * random.next())
      }))
    })
    return { name: `${name}, on ${places.join(' and ')}`, mode, cases, ...hasFailover && { failoverMs: 25 * random.next() } }
  })
}

/** All ordered pairs of the calls whose names match, on expiring data. With two places, a pair uses the same keys. */
export function pairsOf (only: RegExp, mode: Wave['mode'], place: PlaceName, other?: PlaceName): Wave {
  const chosen = calls.filter(call => only.test(call.name) && (call.takesTx || !modes[mode].needsTx))
  const common = { state: 'expiring', delay: 0 } as const
  const cases = chosen.flatMap(a => chosen.filter(b => other === undefined || a.family === b.family).map(b => [
    { call: a, place, keys: 0, ...common }, { call: b, place: other ?? place, keys: other === undefined ? 1 : 0, ...common }
  ]))
  return { name: `pairs, ${mode}, on ${place}`, mode, cases }
}

/** A client fetches values and TTLs with different requests. */
export const conditionsBesideTtls = pairsOf(/^(db.timeLeft|db.put if(Absent|Value)|rows.update)$/, 'one transaction', 'client')
/** A TTL that is set in a shared commit has no deadline yet. */
export const keptBesideRenewedTtls = pairsOf(/^(db.put (ttlMs|keepTtl)|rows.update( ttlMs)?)$/, 'retried', 'client', 'other client')
/** A value that is too large must be refused, even if the same commit overwrites it. */
export const overwrittenLargeValue: Wave = {
  name: 'a large value in a chain',
  mode: 'contended',
  cases: [['db.put', 'db.put too large', 'db.del'].map(name =>
    ({ call: calls.find(call => call.name === name)!, place: 'client', keys: 0, state: 'absent', delay: 0 }))]
}
