import type { AbstractLevel } from 'abstract-level'
import type { Changed, Piece } from '../../../lib/replicator/feeds/changes.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Change, LogEntry } from '../../support/check/history.ts'
import type { Heard, Mark } from '../checkers/heard.ts'
import { checkHeard, isWithin } from '../checkers/heard.ts'
import { BEYOND, keysOf, partOf, PREFIX, SUBLEVEL } from './parts.ts'
import type { Progress } from '../checkers/progress.ts'
import type { SimSettings } from './settings.ts'
import type { Workload } from './workload.ts'

const RETRY_MS = 20
/** So many lines of a log have names. */
const EPOCHS_NAMED = 200

type News = Changed<string, string> | Piece<string, string>
type Bounds = { gte?: string, lt?: string, lte?: string }

/** How far a consumer is, and what it has made of that. */
interface State {
  readonly position: string | undefined
  readonly mark: Mark
  readonly time: number
  readonly entries: Map<string, string>
}

interface Consumer {
  readonly name: string
  /** It follows the sublevel, by the keys that that has. */
  readonly inSublevel: boolean
  readonly bounds: Bounds
  /** The same as whole keys, the last one exclusive. */
  readonly range: readonly [string, string]
  /** What it has written last, all in one transaction. */
  kept: State
  now: State
  /** Where it runs, while it does. */
  on: { readonly machine: SimMachine, reached: number } | null
}

/**
 * Programs that follow what happens, on any node: each makes a copy of what it follows, as the manual says, keeps it
 * with the position now and then, sleeps, is killed, or leaves, and goes on elsewhere from what it has kept.
 */
export class Consumers {
  readonly problems: string[] = []
  readonly #cluster: SimCluster
  readonly #workload: Workload
  readonly #random: Random
  readonly #consumers: readonly Consumer[]
  readonly #heard: Heard[] = []
  #active = true

  constructor (cluster: SimCluster, settings: SimSettings, workload: Workload) {
    this.#cluster = cluster
    this.#workload = workload
    const random = this.#random = new Random(settings.seed ^ 0xfeed)
    const keys = keysOf(settings)
    const isPart = keys.some(key => key.startsWith(PREFIX))
    this.#consumers = Array.from({ length: settings.consumers }, (_, i) => {
      const key = random.pick(keys)
      const dice = random.next()
      const whole = { inSublevel: false, bounds: {}, range: ['', '\xff'] } as const
      const part = { inSublevel: true, bounds: {}, range: [PREFIX, BEYOND] } as const
      const one = { inSublevel: false, bounds: { gte: key, lte: key }, range: [key, `${key}\0`] } as const
      const rest = { inSublevel: false, bounds: { gte: key }, range: [key, '\xff'] } as const
      const followed = dice < 0.5 ? whole : dice < 0.7 && isPart ? part : dice < 0.85 ? one : rest
      const kept: State = { position: undefined, mark: { end: 0, next: followed.range[0] }, time: 0, entries: new Map() }
      return { name: `consumer ${i}`, ...followed, kept, now: copyOf(kept), on: null }
    })
  }

  get heard (): number {
    return this.#heard.length
  }

  start (): void {
    for (const consumer of this.#consumers) this.#rest(consumer)
  }

  /** From now on, they stay where they are. */
  stop (): void {
    this.#active = false
  }

  /** Those on this machine are gone with it. */
  onDown (machine: SimMachine): void {
    for (const consumer of this.#consumers) {
      if (consumer.on?.machine !== machine) continue
      consumer.now = copyOf(consumer.kept)
      this.#rest(consumer)
    }
  }

  /** All is well: they are told everything. Returns what is wrong. */
  async finish (log: readonly LogEntry[], progress: Progress): Promise<string | null> {
    const ends = this.#consumers.map(({ range }) => Math.max(0, ...log.filter(({ changes }) => changes.some(({ key }) => isWithin(key, range))).map(({ position }) => position)))
    const isTold = ({ now }: Consumer, i: number): boolean => now.mark.next === null && now.mark.end >= (ends[i] as number)
    if (await progress.within(() => this.#consumers.every(isTold))) return null
    const late = this.#consumers.filter((consumer, i) => !isTold(consumer, i))
    return `changes: ${late.map(({ name, on, now }) => `${name} on ${on?.machine.name ?? 'no machine'} has heard up to ${now.mark.end}`).join(', ')}, and the log goes on to ${ends.join(', ')}`
  }

  /** Holds what they have heard against the log. */
  judge (log: readonly LogEntry[], initial: ReadonlyMap<string, string>): string[] {
    return checkHeard(this.#heard, log, initial)
  }

  #rest (consumer: Consumer): void {
    consumer.on = null
    this.#cluster.world.schedule(this.#random.skewed(0.1, RETRY_MS), `${consumer.name} begins`, () => {
      const able = this.#cluster.machines.filter(machine => this.#workload.canAct(machine) && isWithin(consumer.range[0], [partOf(machine), '\xff']) && (partOf(machine) === '' || consumer.inSublevel))
      if (able.length === 0) this.#rest(consumer)
      else void this.#follow(consumer, this.#random.pick(able))
    })
  }

  async #follow (consumer: Consumer, machine: SimMachine): Promise<void> {
    const { world } = this.#cluster
    const random = this.#random
    const on = consumer.on = { machine, reached: 0 }
    const controller = new AbortController()
    if (this.#active) machine.process.setTimer(() => { controller.abort() }, random.skewed(1, 10_000))
    world.say(`${consumer.name} follows ${machine.name} from ${consumer.now.mark.end}`)
    try {
      const db = (consumer.inSublevel ? machine.db.sublevel(SUBLEVEL) : machine.db) as AbstractLevel<any, string, string>
      const foreign = this.#active && random.chance(0.02) ? random.pick(this.#consumers) : consumer
      const since = String(foreign.range) === String(consumer.range) ? consumer.now.position : foreign.now.position
      let isFirst = true
      for await (const news of machine.replicator.changes<string, string>({ db, ...consumer.bounds, since, signal: controller.signal })) {
        if (consumer.on !== on) return
        this.#take(consumer, machine, news, isFirst && since !== consumer.now.position)
        isFirst = false
        if (this.#active && random.chance(0.1)) await new Promise<void>(resolve => { machine.process.setTimer(resolve, random.skewed(0.1, 1000)) })
        if (this.#active && random.chance(0.05)) break
      }
    } catch (error) {
      const { code } = error as { code?: string }
      if (typeof code !== 'string' || code === 'LEVEL_INTERNAL') this.problems.push(`${consumer.name} on ${machine.name} gets ${(error as Error).stack ?? String(error)}`)
    }
    if (consumer.on !== on) return
    // What it has not kept, it hears again.
    if (random.chance(0.5)) consumer.now = copyOf(consumer.kept)
    this.#rest(consumer)
  }

  #take (consumer: Consumer, machine: SimMachine, news: News, isForeign: boolean): void {
    const { now: before, range, inSublevel } = consumer
    const { entries } = before
    const whole = (key: string): string => inSublevel ? `${PREFIX}${key}` : key
    let heard: Pick<Heard, 'changes' | 'piece'>
    let { next } = before.mark
    if (news.entries !== undefined) {
      const { gte, lt, lte } = news.range as Bounds
      const piece = [gte === undefined ? range[0] : whole(gte), lte !== undefined ? `${whole(lte)}\0` : lt === undefined ? range[1] : whole(lt)] as const
      for (const key of entries.keys()) if (isWithin(key, piece)) entries.delete(key)
      for (const [key, value] of news.entries) entries.set(whole(key), value)
      heard = { piece }
      next = piece[1] === range[1] ? null : piece[1]
    } else {
      const changes = news.changes.map((change): Change => ({ key: whole(change.key), value: change.type === 'put' ? change.value : null }))
      for (const { key, value } of changes) {
        if (value === null) entries.delete(key)
        else entries.set(key, value)
      }
      heard = { changes }
    }

    const mark: Mark = { end: news.number, next }
    const { logStart, epoch, applied } = machine.replicator.stats()
    // What it was given before its database was closed and opened again, it may take later.
    const reached = Math.max(applied, consumer.on?.reached ?? 0)
    if (consumer.on !== null) consumer.on.reached = reached
    if (mark.end > reached) this.problems.push(`${consumer.name} hears of ${mark.end}, and ${machine.name} has applied ${reached}`)
    const mayBeginAnew = isForeign || before.position === undefined || before.mark.end + 1 < logStart || epoch > EPOCHS_NAMED
    this.#cluster.world.say(`${consumer.name} hears of ${mark.end}`)
    consumer.now = { position: news.position, mark, time: news.time, entries }
    const keeps = this.#random.chance(0.1)
    if (keeps) consumer.kept = copyOf(consumer.now)
    this.#heard.push({ who: `${consumer.name} on ${machine.name}`, range, from: before.mark, to: mark, isEarlier: news.time < before.time, mayBeginAnew, ...heard, ...keeps || 'entries' in news ? { entries: new Map(entries) } : {} })
  }
}

function copyOf (progressed: State): State {
  return { ...progressed, entries: new Map(progressed.entries) }
}
