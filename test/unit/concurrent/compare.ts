/** Runs all cases of a wave at once, and then looks for an order in which each case's calls do the same in turn. */
import { decodeExpiry, expiryKey } from '../../../lib/store/layout.ts'
import type { SimDisk } from '../../../lib/tools/sim/disk.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import { BINARY, hours } from './calls.ts'
import type { PlannedCall, Step } from './modes.ts'
import { modes } from './modes.ts'
import type { PlaceName, Scene } from './scene.ts'
import { HOUR } from './scene.ts'

export interface Wave {
  readonly name: string
  readonly mode: keyof typeof modes
  readonly cases: PlannedCall[][]
  /** When the coordinator is killed, if at all. */
  readonly failoverMs?: number
}

/** Each run of a case has such a tag in its keys. */
const TAG = /Q\d{6}Q/
/** A queue lists a random sample of its jobs, for its counts. */
const SAMPLE = /!index!(waiting|due|dead)\//
/** An index entry of `rows`. Its value is the key of its row. */
const INDEX_ENTRY = /^(.*!rows)\.table!\d\//s
const TIMES_AND_IDS = /[0-9a-f]{10,}[-.\w]*/g

const spaceOf = (place: PlaceName): string => place.endsWith('tenant') ? place : 'root'
const labelOf = ({ call, place, keys, state, delay }: PlannedCall): string => `${call.name} (${place}, keys ${keys}, ${state}, delay ${delay})`

function ordersOf (indexes: number[]): number[][] {
  if (indexes.length === 1) return [indexes]
  return indexes.flatMap(first => ordersOf(indexes.filter(index => index !== first)).map(rest => [first, ...rest]))
}

function show (value: unknown): string {
  return JSON.stringify(value, (_, item) => item?.type === 'Buffer' ? Buffer.from(item.data).toString('latin1') : item)
}

/** Compares the stored deadlines to the millisecond, whereas `check()` allows a second. */
function entriesWithOtherDeadlines (disk: SimDisk): string[] {
  const deadlineOf = (key: string): number | undefined => {
    const record = disk.get(toText(expiryKey(Buffer.from(key, 'latin1'))))
    return record === undefined ? undefined : decodeExpiry(record).at
  }
  return disk.range(null, '\xff').flatMap(([key, value]) => {
    const table = INDEX_ENTRY.exec(key)?.[1]
    return table === undefined || deadlineOf(key) === deadlineOf(`${table}!${toText(value)}`) ? [] : [`${key} does not expire with its row`]
  })
}

export class Comparison {
  readonly #scene: Scene
  #tags = 0

  constructor (scene: Scene) {
    this.#scene = scene
  }

  /** Describes each case whose results, error codes, data or TTLs no order explains, and each damaged table. */
  async differencesOf ({ mode, cases, failoverMs }: Wave): Promise<string[]> {
    const scene = this.#scene
    const { concurrently, inTurn } = modes[mode]
    const places = [...new Set(cases.flat().map(({ place }) => place))]
    for (const place of places) await scene.open(place)
    const differences: string[] = []
    const ran = await this.#prepare(cases)
    await (failoverMs === undefined ? concurrently(scene, ran) : scene.withFailover(failoverMs, () => concurrently(scene, ran)))
    for (const place of new Set(places.map(place => spaceOf(place) === 'root' ? 'member' : place))) {
      const { missing, stale, duplicates } = await scene.at(place).rows.check({ repair: false })
      if (missing + stale + duplicates.length > 0) differences.push(`check() finds ${show({ missing, stale, duplicates })}`)
    }
    differences.push(...entriesWithOtherDeadlines(scene.disk))
    let open = (await this.#takeEffects(ran)).map((found, i) => {
      const steps = ran[i]!
      const likeliest = [...steps.keys()].sort((a, b) => (steps[a]!.turn ?? 0) - (steps[b]!.turn ?? 0))
      return { plan: cases[i]!, found, orders: ordersOf(likeliest), wanted: [] as string[][] }
    })
    for (let round = 0; open.length > 0; round++) {
      const again = await this.#prepare(open.map(({ plan }) => plan))
      for (const [i, steps] of again.entries()) await inTurn(scene, open[i]!.orders[round]!.map(index => steps[index]!))
      const effects = await this.#takeEffects(again)
      open = open.filter(({ plan, found, orders, wanted }, i) => {
        if (show(found) === show(effects[i])) return false
        if (wanted.push(effects[i]!) < orders.length) return true
        const only = (a: string[], b: string[]): string => a.filter(line => !b.includes(line)).join('; ')
        differences.push(`${plan.map(labelOf).join(' + ')}: concurrently [${only(found, wanted[0]!)}], in turn [${only(wanted[0]!, found)}]`)
        return false
      })
    }
    return differences
  }

  /** Gives each case fresh keys, and fills them. */
  async #prepare (plans: PlannedCall[][]): Promise<Step[][]> {
    const scene = this.#scene
    const cases = plans.map(plan => {
      const tag = `Q${String(this.#tags++).padStart(6, '0')}Q`
      return plan.map((planned): Step => ({ ...planned, id: `${tag}${planned.keys}_`, counter: `counter/${tag}` }))
    })
    const fillers = new Map(cases.flat().reverse().map(step => [spaceOf(step.place) + step.id, step]))
    await Promise.all([...fillers.values()].map(({ call, place, id, state }) =>
      state !== 'absent' && call.family.fill(scene.at(place), id, state === 'expiring' ? HOUR : undefined)))
    if (cases.flat().some(({ place }) => place === 'observer')) await scene.at('observer').owner.sync()
    return cases
  }

  /** Lists what each case has returned and stored, and deletes its data. */
  async #takeEffects (cases: Step[][]): Promise<string[][]> {
    const { db, owner } = this.#scene.at('member')
    const stored: Array<{ key: Buffer, text: string }> = await owner.transaction(async (tx: any) =>
      await Promise.all((await tx.iterator(BINARY).all()).map(async ([key, value]: [Buffer, Buffer]) => {
        const left = hours(await tx.timeLeft(key, { keyEncoding: 'buffer' }))
        return { key, text: `${key.toString('latin1')} = ${value.toString('latin1')} ${left === null ? 'for ever' : `for ${left} h`}` }
      })))
    await db.batch(stored.filter(({ text }) => TAG.test(text)).map(({ key }) => ({ type: 'del', key })), BINARY)
    return cases.map(steps => {
      const [tag] = TAG.exec(steps[0]!.id)!
      const texts = stored.map(({ text }) => text).filter(text => text.includes(tag) && !SAMPLE.test(text) && !text.includes('!runner-'))
      const results = steps.map(({ call, result, failure, turn }, i) => `${i} ${call.name} gives ${show({ result, failure, turn })}`)
      return [...results, ...texts.map(text => text.replace(TIMES_AND_IDS, '#')).sort()].map(line => line.replaceAll(tag, ''))
    })
  }
}
