/** Streams that are cut at random bytes, pages that die in any write, and changes of user and cluster. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { Copy } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { CollectionJudge } from './collection-judge.ts'
import type { Fetch, Site } from './support.ts'
import { bytesOf, createSite, fetchOf, url } from './support.ts'

const seeds = searchSeeds(20, 4)
const timeout = 120_000 + 1000 * seeds.length
const users = ['ann', 'bob'] as const
const hex = (text: string): string => Buffer.from(text).toString('hex')

/** What a planted bug does to the text of a stream, or to the batches of the page's store. */
interface Bug { text?: (text: string) => string, tearsBatches?: true }

/** Passes on so many bytes, in chunks of any size, and then ends or fails. */
function cut (response: Response, bytes: number, random: Random, bug: Bug): Response {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const body = new ReadableStream<Uint8Array>({
    async pull (controller) {
      const { value } = await reader.read()
      let chunk = Buffer.from(bug.text?.(Buffer.from(value ?? []).toString()) ?? value ?? []).subarray(0, bytes)
      bytes -= chunk.length
      for (let size; chunk.length > 0; chunk = chunk.subarray(size)) controller.enqueue(chunk.subarray(0, size = 1 + random.below(200)))
      if (value !== undefined && bytes > 0) return
      await reader.cancel()
      if (random.chance(0.7)) controller.close()
      else controller.error(new Error('cut'))
    },
    cancel: () => reader.cancel()
  })
  return new Response(body, response)
}

/** Resolves with what was wrong, and counts what has happened. */
async function run (t: Test, seed: number, counts: Record<string, number>, bug: Bug = {}): Promise<string[]> {
  const [random, network, disk] = [new Random(seed), new Random(seed + 1e6), new Random(seed + 2e6)]
  const count = (what: string): void => { counts[what] = (counts[what] ?? 0) + 1 }
  const wrong: string[] = []
  const sites = [createSite(t), createSite(t)]
  const ranges = sites.map(({ db }) => ({ ann: db.sublevel('ann'), bob: db.sublevel('bob') }))
  /** The oracle: each range as a Map, and every state that a user's range has had. */
  const models = sites.map(() => ({ ann: new Map<string, string>(), bob: new Map<string, string>() }))
  const history = { ann: new Set(['']), bob: new Set(['']) }
  const textOf = (model: Map<string, string>): string => [...model].map(entry => entry.join('=')).sort().join()
  let [at, user] = [0, 'ann' as typeof users[number]]

  const write = async (at: number, user: typeof users[number], size: number): Promise<void> => {
    const model = models[at]![user]
    const operations = Array.from({ length: size }, () => {
      const key = random.below(40).toString(16).padStart(2, '0')
      const value = hex(user + random.pick(['', '\n', 'é😀']) + String(random.below(1e6))) + random.pick(['', 'ff'])
      return random.chance(0.3) ? { type: 'del' as const, key } : { type: 'put' as const, key, value }
    })
    for (const { key, value } of operations) {
      if (value === undefined) model.delete(key)
      else model.set(key, value)
    }
    history[user].add(textOf(model))
    await ranges[at]![user].batch(operations, { keyEncoding: 'hex', valueEncoding: 'hex' })
  }
  const check = (where: string, user: typeof users[number], complete: boolean, entries: string[]): void => {
    if (entries.some(entry => !entry.includes(`=${hex(user)}`))) wrong.push(`${where}: keys of another user`)
    if (complete && !history[user].has(entries.join())) wrong.push(`${where}: complete, but no state that ever was`)
  }

  // After each write of the page, what a reload would find must be right. In any write, the page may die.
  const local = new MemoryLevel()
  const [data, meta] = [local.sublevel('live'), local.sublevel<string, any>('live-state', { valueEncoding: 'json' })]
  const judge = new CollectionJudge(local, new Random(seed + 3e6))
  const insides = local as any
  let isCalm = false
  for (const method of ['_batch', '_del', '_clear']) {
    const original = insides[method].bind(local)
    insides[method] = async (first: any, options: unknown) => {
      const dies = !isCalm && disk.chance(method === '_clear' ? 0.2 : 0.03)
      if (!dies) await original(first, options)
      else if (method === '_clear') await original({ ...first, limit: 2 })
      else if (method === '_batch' && bug.tearsBatches) await original(first.slice(1), options)
      const state = await meta.get('state')
      if (state !== undefined) check('stored', JSON.parse(state.owner)[0], state.complete, await bytesOf(data))
      if (dies) throw Object.assign(new Error('The page died'), { code: 'DIED' })
    }
  }

  const load = async (): Promise<Copy> => {
    const owner = user
    const fetch: Fetch = async (url, init) => {
      const response = await fetchOf((sites[at] as Site).streams, { user: owner, db: ranges[at]![owner] })(url, init)
      if (init.headers['last-event-id'] !== undefined && copy?.complete === false) count('resumed halfway')
      return cut(response, isCalm ? Infinity : Math.ceil(network.skewed(1, 6000)), network, bug)
    }
    let copy: Copy | undefined
    while (copy === undefined) copy = await mirror(local, url, { user: owner, fetch }).catch(died)
    const loaded = copy
    judge.watch(loaded, owner)
    let { error } = loaded
    const look = (): void => {
      const { status, complete } = loaded
      if (status === 'failed' || status === 'closed') return
      if (status === 'live' && !complete) wrong.push('live, but not complete')
      void bytesOf(loaded.db).then(entries => { check('shown', owner, complete, entries) }, died)
      // Ends the pause before the next request.
      if (loaded.error !== null && loaded.error !== error) {
        count('cuts')
        loaded.sync().catch(died)
      }
      error = loaded.error
    }
    loaded.addEventListener('change', look)
    look()
    return loaded
  }
  function died (error: Error & { code?: string }): undefined {
    if (error.code === 'DIED') count('deaths')
    else if (!/CLOSED|NOT_OPEN/.test(error.code ?? '')) wrong.push(String(error.stack))
    return undefined
  }

  for (const site of [0, 1]) for (const each of users) await write(site, each, 40)
  let copy = await load()
  for (let step = 0; step <= 60 && wrong.length === 0; step++) {
    isCalm = step === 60
    const choice = isCalm ? 0 : random.below(20)
    if (choice < 4) {
      while (!await copy.sync().then(() => true, died)) copy = await load()
      const entries = await bytesOf(copy.db).catch(died)
      if (entries !== undefined && entries.join() !== textOf(models[at]![user])) wrong.push('differs after sync()')
      count('syncs')
    } else if (choice < 7) {
      const [before, userBefore] = [copy, user]
      if (choice === 4) user = random.pick(users)
      if (choice === 5) at = 1 - at
      // The mirror of another user ends this one by itself.
      if (user === userBefore) await before.close()
      copy = await load()
      await before.close()
    } else {
      await write(at, random.chance(0.8) ? user : random.pick(users), 1 + random.below(4))
      if (random.chance(0.5)) await new Promise(resolve => setImmediate(resolve))
    }
  }
  wrong.push(...await judge.verdict())
  await copy.close()
  await Promise.all(sites.map(({ db }) => db.close()))
  return wrong
}

test('a copy is never mixed, and ends equal to its range', { timeout }, async (t) => {
  const counts: Record<string, number> = {}
  for (const seed of seeds) t.deepEqual(await run(t, seed, counts), [], `seed ${seed}`)
  if (hasDefaultSeeds) t.deepEqual(Object.keys(counts).sort(), ['cuts', 'deaths', 'resumed halfway', 'syncs'], JSON.stringify(counts))
})

const bugs: Record<string, Bug> = {
  'no reset': { text: text => text.replace('{"type":"reset"}', '{}') },
  'ready before the last piece': { text: text => text.includes('"reset"') ? text + 'data: {"type":"ready"}\n\n' : text },
  'a position without its changes': { tearsBatches: true }
}

for (const [name, bug] of Object.entries(bugs)) {
  test(`a planted bug is caught: ${name}`, { timeout }, async (t) => {
    let wrong: string[] = []
    for (let seed = 1; seed <= 50 && wrong.length === 0; seed++) wrong = await run(t, seed, {}, bug)
    t.match(wrong[0] ?? '', /no state that ever was|differs after sync/)
  })
}
