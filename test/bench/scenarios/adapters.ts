import type { Contender, Place } from '../builds.ts'
import { withBuilds } from '../builds.ts'
import type { Post } from '../processes/http-connection.ts'
import { httpConnection } from '../processes/http-connection.ts'
import type { Rate } from '../processes/remote.ts'
import { measureRate } from '../processes/remote.ts'
import { median, medianRatio } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'
import { warmUpByCount } from '../warm-up.ts'

const CALLERS = 32
const NEW_KEYS = 5000

const workloads: ReadonlyArray<{ name: string, route: string, users: number }> = [
  { name: 'a session is read', route: 'read', users: CALLERS },
  { name: 'a session is read, 8 callers each', route: 'read', users: CALLERS / 8 },
  { name: 'a session is changed', route: 'change', users: CALLERS },
  { name: 'a rate limit', route: 'limit', users: CALLERS },
  { name: 'a rate limit, one key', route: 'limit', users: 1 },
  { name: 'a cache hit', route: 'cache', users: CALLERS }
]

export const adapters: Scenario = {
  name: 'adapters',
  title: 'Sessions, rate limits and caches',
  about: `Three nodes, and Express on the coordinator or on a client; ${CALLERS} HTTP callers, each with its own key unless stated. ` +
    'Rates are medians of alternating rounds, and ratios are medians of those of each round. ' +
    `The heap is that of the client, over ${NEW_KEYS} new keys in each store.`,
  parts: ['adapters-node', 'adapters-client'],
  columns: [
    { key: 'perSecond', title: 'requests/s', digits: 0 },
    { key: 'gain', title: 'tree / this', digits: 2, range: true },
    { key: 'bytesPerKey', title: 'heap bytes per key', digits: 0 }
  ],
  measure: bench => withBuilds(bench, async contenders => {
    const rows: Row[] = []
    if (bench.parts.includes('adapters-node')) rows.push(...await measureRates(bench, 'node', contenders))
    if (bench.parts.includes('adapters-client')) {
      rows.push(...await measureRates(bench, 'client', contenders), await measureHeap(contenders[0]!))
    }
    return rows
  })
}

async function measureRates ({ settings, note }: Bench, place: Place, contenders: readonly Contender[]): Promise<Row[]> {
  const ports = await Promise.all(contenders.map(({ callers }) => callers[place].call('serveAdapters')))
  const rows: Row[] = []
  for (const { name, route, users } of workloads) {
    note(`${name}, ${place}`)
    const sides = await Promise.all(ports.map(async port => ({ posts: await connectCallers(port, route, users), rates: [] as number[] })))
    for (const { posts } of sides) await warmUpByCount(settings.warmUpRequests, () => measureRound(posts, settings.costMs))
    for (let round = 0; round < settings.rounds; round++) {
      for (const { posts, rates } of round % 2 === 0 ? sides : [...sides].reverse()) {
        rates.push((await measureRound(posts, settings.costMs)).perSecond)
      }
    }
    rows.push(...sides.map(({ rates }, i) => ({
      name: `${name}, ${place}${contenders[i]!.suffix}`,
      values: { perSecond: median(rates), ...i > 0 && { gain: medianRatio(sides[0]!.rates, rates) } }
    })))
  }
  return rows
}

async function connectCallers (port: number, route: string, users: number): Promise<Post[]> {
  const cookies = await Promise.all(Array.from({ length: users }, async (_, user) => {
    const response = await fetch(`http://127.0.0.1:${port}/login/${user}`, { method: 'POST' })
    await response.json()
    return response.headers.get('set-cookie')?.split(';')[0]
  }))
  return await Promise.all(Array.from({ length: CALLERS }, (_, i) =>
    httpConnection(port, `/${route}/${i % users}`, `Cookie: ${cookies[i % users]}\r\n`)))
}

function measureRound (posts: readonly Post[], ms: number): Promise<Rate> {
  const idle = [...posts]
  return measureRate(async () => {
    const post = idle.pop()!
    await post('')
    idle.push(post)
  }, posts.length, ms)
}

async function measureHeap ({ callers: { client } }: Contender): Promise<Row> {
  await client.call('useKeys', NEW_KEYS)
  const before = await client.call('footprint')
  await client.call('useKeys', NEW_KEYS)
  const after = await client.call('footprint')
  return { name: 'new keys, client', values: { bytesPerKey: (after.heapBytes - before.heapBytes) / (3 * NEW_KEYS) } }
}
