/** Judges the collections of one database by the states that its store has had. */
import { setTimeout as delay } from 'node:timers/promises'
import type { AnyLevel } from '../../../../index.ts'
import type { Collection, Copy } from '../../../../lib/add-ons/live/client/index.ts'
import { collection } from '../../../../lib/add-ons/live/client/index.ts'
import type { Watcher } from '../../../../lib/add-ons/live/client/internals.ts'
import { internalsOf } from '../../../../lib/add-ons/live/client/internals.ts'
import type { Random } from '../../../../lib/tools/sim/random.ts'

const hex = { keyEncoding: 'hex', valueEncoding: 'hex' }
const textOf = (entries: Iterable<[string, unknown]>): string => [...entries].map(entry => entry.join('=')).join()

/** Puts `pass` between a copy and its newest collection. */
export function intercept (copy: Copy<any, any, any>, pass: (deliver: () => void, isDelta: boolean) => void): void {
  const { watchers } = internalsOf(copy)
  const watcher = [...watchers].at(-1) as Watcher
  watchers.delete(watcher)
  watchers.add(delta => { pass(() => { watcher(delta) }, delta !== undefined) })
}

export class CollectionJudge {
  /** Each complete state of the store, in order. */
  readonly #history: Array<{ user: string, text: string }> = []
  readonly #tabs: Array<{ copy: Copy<any, any, any>, user: string, rows: Collection<string, string>, shown: string[] }> = []
  readonly #wrong: string[] = []
  readonly #random: Random

  /** Make it before anything else wraps the store's `_batch()`. */
  constructor (local: AnyLevel, random: Random) {
    this.#random = random
    this.record(local)
  }

  /** Notes the state after each batch of this connection to the store. */
  record (local: AnyLevel): void {
    const [data, meta] = [local.sublevel('live', hex), local.sublevel<string, any>('live-state', { valueEncoding: 'json' })]
    const batch = (local as any)._batch.bind(local)
    ;(local as any)._batch = async (...args: unknown[]) => {
      const [, state, entries] = await Promise.all([batch(...args), meta.get('state'), data.iterator().all()])
      if (state?.complete) this.#history.push({ user: JSON.parse(state.owner.replace(/\+$/, ''))[0], text: textOf(entries) })
    }
  }

  /** Gives the tab a collection, some of whose deltas are lost or late. */
  watch (copy: Copy<any, any, any>, user: string): void {
    const rows = collection<string, string>(copy, hex)
    intercept(copy, (deliver, isDelta) => {
      if (!isDelta || this.#random.chance(0.9)) deliver()
      else if (this.#random.chance(0.8)) setTimeout(deliver, this.#random.below(10))
    })
    const [told, shown] = [new Map<string, string>(), [] as string[]]
    this.#tabs.push({ copy, user, rows, shown })
    rows.subscribe(({ inserted, updated, deleted }) => {
      const { ready, keys, values } = rows.getSnapshot()
      const fits = inserted.every(([key]) => !told.has(key)) && deleted.every(([key, value]) => told.get(key) === value) &&
        updated.every(([key, value]) => told.has(key) && told.get(key) !== value)
      for (const [key, value] of [...inserted, ...updated]) told.set(key, value)
      for (const [key] of deleted) told.delete(key)
      if (!fits || told.size !== keys.length || keys.some((key, i) => told.get(key) !== values[i] || rows.get(key) !== values[i])) {
        this.#wrong.push('the changes of a collection do not lead to its snapshot')
      }
      if (ready) shown.push(textOf(keys.map((key, i) => [key, values[i]])))
      else if (keys.length > 0) this.#wrong.push('a collection has rows before it is ready')
    })
  }

  /** Waits until each collection has the present state. Resolves with what was wrong so far. */
  async verdict (): Promise<string[]> {
    const wrong = [...this.#wrong]
    for (const { copy, user, rows, shown } of this.#tabs) {
      const isCurrent = (): boolean =>
        rows.getSnapshot().ready === copy.complete && (!copy.complete || shown.at(-1) === this.#history.at(-1)?.text)
      for (let turn = 0; turn < 4000 && !isCurrent(); turn++) await delay(5)
      if (!isCurrent()) wrong.push('a collection stays behind its store')
      let at = 0
      for (const text of shown) {
        at = this.#history.findIndex((state, i) => i >= at && state.user === user && state.text === text)
        if (at < 0) return [...wrong, `a collection went back, or had a state that its store never had: ${text}`]
      }
    }
    return wrong
  }
}
