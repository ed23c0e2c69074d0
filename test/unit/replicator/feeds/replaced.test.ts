import test from 'tape'
import { realEnvironment } from '../../../../lib/base/env.ts'
import type { Group } from '../../../../lib/core/model/entry.ts'
import type { Lineage } from '../../../../lib/core/model/lineage.ts'
import { lineAt } from '../../../../lib/core/model/lineage.ts'
import type { FeedSource, RawFeedItem } from '../../../../lib/replicator/feeds/follow.ts'
import { follow } from '../../../../lib/replicator/feeds/follow.ts'
import { FeedHub } from '../../../../lib/replicator/feeds/hub.ts'
import type { Logged } from '../../../../lib/replicator/feeds/log-feed.ts'
import { followLog } from '../../../../lib/replicator/feeds/log-feed.ts'
import type { LogWatcher } from '../../../../lib/node/log-watcher.ts'
import type { Node } from '../../../../lib/node/node.ts'
import type { Store } from '../../../../lib/store/store.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'

const timeout = 30_000
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const everything = [bytes(''), bytes('~')] as const
const textOf = (data: Uint8Array): string => new TextDecoder().decode(data)

/** What an observer has on its disk, whose cluster may go on without its last writes. */
class Replaceable {
  readonly followed: FeedSource
  readonly data = new Map<string, string>()
  readonly #core = {
    applied: 0,
    applying: 0,
    base: { position: 0 },
    lineageApplied: { stamp: { time: 0, age: 0 }, lines: [[1, 'a'.repeat(16)]] } as Lineage
  }

  #log: Group[] = []
  #watcher: LogWatcher | null = null

  constructor () {
    const node = {
      core: this.#core,
      watch: (watcher: LogWatcher | null) => { this.#watcher = watcher },
      readLog: async (from: number) => this.#log.filter(({ first }) => first >= from)
    }
    const entries = (): unknown => [[...this.data].sort().map(([key, value]) => [bytes(key), bytes(value)])]
    this.followed = {
      hub: new FeedHub(node as unknown as Node, realEnvironment, 0, 1e9),
      store: { entries } as unknown as Store,
      pieceBytes: 1e6,
      watchTrust: () => () => true,
      sync: async () => {},
      lineAt: position => lineAt(this.#core.lineageApplied, position),
      lifetimesIn: async () => new Map()
    }
  }

  write (key: string, value: string): void {
    const first = this.#core.applied + 1
    const body = encodeOperations([{ type: 'put', key: bytes(key), value: bytes(value) }])
    const entries = [{ kind: 'write', origin: 1, number: first, body }] as const
    const group: Group = { epoch: 1, first, stamp: { time: first, age: first }, entries }
    this.#log.push(group)
    this.data.set(key, value)
    this.#core.applied = this.#core.applying = first
    this.#watcher?.onApplied([group])
  }

  /** Survivors that have the first writes only go on. */
  recover (kept: number): void {
    this.#watcher?.onReset()
    const log = this.#log.splice(0).slice(0, kept)
    this.#core.applied = 0
    this.#core.lineageApplied = { stamp: { time: 0, age: 0 }, lines: [[1, 'a'.repeat(16)], [kept + 1, 'b'.repeat(16)]] }
    this.data.clear()
    for (const { entries: [entry] } of log) this.write(entry?.kind === 'write' ? `k${entry.number}` : '', 'common')
  }
}

function observer (): Replaceable {
  const one = new Replaceable()
  for (let i = 1; i <= 5; i++) one.write(`k${i}`, 'common')
  return one
}

/** Takes over what a feed gives. */
function take (copy: Map<string, string>, news: readonly RawFeedItem[]): void {
  for (const item of news) {
    if ('entries' in item) {
      copy.clear()
      for (const [key, value] of item.entries) copy.set(textOf(key), textOf(value))
    } else for (const change of item.changes) if (change.type === 'put') copy.set(textOf(change.key), textOf(change.value))
  }
}

test('a consumer that is busy while the data are replaced gets the state anew', { timeout }, async (t) => {
  for (const written of [0, 1, 2, 5]) {
    const one = observer()
    const copy = new Map<string, string>()
    const feed = follow(one.followed, everything, null, new AbortController().signal)
    const next = async (): Promise<void> => { take(copy, (await feed.next()).value as RawFeedItem[]) }
    await next()
    one.write('k1', 'lost')
    await next()
    one.write('lost', 'lost')
    await next()
    t.equal(copy.get('lost'), 'lost')

    one.recover(5)
    for (let i = 0; i < written; i++) one.write(`new${i}`, 'new')
    await next()
    one.write('later', 'new')
    while (!copy.has('later')) await next()
    t.deepEqual([...copy].sort(), [...one.data].sort(), `after ${written} writes`)
    await feed.return()
  }
})

test('a copy of the log ends where the data were replaced while it was written', { timeout }, async (t) => {
  const one = observer()
  const [state] = (await follow(one.followed, everything, null, new AbortController().signal).next()).value as RawFeedItem[]
  for (const key of ['lost', 'lost, too']) one.write(key, 'lost')
  const feed = followLog(one.followed, (state as RawFeedItem).place)
  t.equal(((await feed.next()).value as Logged).number, 6)
  one.recover(5)
  for (const key of ['x', 'y', 'z']) one.write(key, 'new')
  t.deepEqual(await feed.next(), { done: true, value: undefined })
})
