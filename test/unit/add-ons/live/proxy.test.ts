/** Live copies behind a proxy that draws its answers at random, while tokens expire and the range changes. */
import { mock } from 'node:test'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { eventually } from '../../../support/toolkit.ts'
import type { Fetch } from './support.ts'
import { bytesOf, createSite, fetchOf, url } from './support.ts'

const seeds = searchSeeds(20, 2)
const timeout = 120_000 + 5000 * seeds.length
const REQUESTS = 60
const sse = { headers: { 'content-type': 'text/event-stream' } }

/** What a proxy may answer by itself. */
const faults: Record<string, () => Response | Promise<Response>> = {
  ...Object.fromEntries([204, 302, 400, 404, 405, 408, 421, 429, 500, 502, 503, 504].map(status => {
    return [status, () => new Response(null, { status })]
  })),
  'a maintenance page': () => new Response('<html>Back soon</html>', { headers: { 'content-type': 'text/html' } }),
  'the stream of another service': () => new Response('data: hello\n\n', sse),
  'an empty stream': () => new Response('', sse),
  'only the headers': () => new Response(new ReadableStream(), sse),
  'no answer': () => new Promise(() => {}),
  'a reset': () => { throw new TypeError('fetch failed') }
}

/** Ends a response after so many bytes. */
function cut (response: Response, bytes: number): Response {
  return new Response(response.body?.pipeThrough(new TransformStream<Uint8Array, Uint8Array>({
    transform (chunk, output) {
      output.enqueue(chunk.subarray(0, bytes))
      bytes -= chunk.length
      if (bytes <= 0) output.terminate()
    }
  })), response)
}

/** Resolves with what went wrong. */
async function run (t: Test, seed: number, drawn: Set<string>): Promise<string[]> {
  const random = new Random(seed)
  const { db, streams } = createSite(t)
  const server = fetchOf(streams, { user: 'ann', db })
  const wrong = new Set<string>()
  let phase: 'calm' | 'storm' | 'logged out' = 'calm'
  let [requests, token, validToken, isJustRenewed] = [0, 0, 0, false]
  /** Each write sets both keys, so a copy in which they differ has half of one. */
  const write = (): Promise<void> => db.batch(['a', 'b'].map(key => ({ type: 'put', key, value: String(requests) })))

  const fetch: Fetch = async (url, init) => {
    // Two refusals around a renewal are a logout. Any other refusal proves nothing.
    const mayRefuse = !isJustRenewed
    isJustRenewed = false
    requests++
    const event = phase === 'calm'
      ? 'pass'
      : random.pick(['pass', 'fault', 'fault', 'fault', ...mayRefuse ? ['expiry', '401', '403'] : []])
    const name = event === 'fault' ? random.pick(Object.keys(faults)) : event
    drawn.add(name)
    if (event === 'fault') return await (faults[name] as () => Response)()
    if (event === '401' || event === '403') return new Response(null, { status: Number(event) })
    if (event === 'expiry') validToken++
    if (phase === 'logged out' || token !== validToken) return new Response(null, { status: 401 })
    if (phase === 'calm') return await server(url, init)
    await write()
    return cut(await server(url, init), random.below(600))
  }
  const renew = (): void => {
    if (phase !== 'calm' && random.chance(0.3)) throw new Error('The token service is away')
    token = validToken
    isJustRenewed = true
  }

  await write()
  const local = new MemoryLevel()
  const open = () => mirror(local, [`${url}?1`, `${url}?2`].slice(0, 1 + seed % 2), { user: 'ann', fetch, renew, timeoutMs: 100 })
  let copy = await open()
  await copy.sync()
  phase = 'storm'
  streams.end('ann')
  const goesOn = (): boolean => requests < REQUESTS && copy.status !== 'failed'
  while (goesOn()) {
    const before = requests
    await eventually(() => requests > before || copy.status === 'failed' || streams.end('ann'))
    if (random.chance(0.1)) {
      await copy.close()
      copy = await open()
    }
    const [a, b] = await copy.db.getMany(['a', 'b']).catch(() => [])
    if (!copy.complete || a === undefined || a !== b) wrong.add(`unreadable: ${copy.status}, ${a}, ${b}, ${copy.error}`)
  }
  if (copy.status === 'failed') return [...wrong, `failed: ${copy.error}`]

  phase = 'calm'
  await write()
  await eventually(async () => String(await bytesOf(copy.db)) === String(await bytesOf(db)))

  phase = 'logged out'
  await eventually(() => copy.status === 'failed' || streams.end('ann'))
  if (copy.error?.code !== 'LEVEL_UNAUTHORIZED') wrong.add(`after the logout: ${copy.error}`)
  if ((await bytesOf(local.sublevel('live'))).length > 0) wrong.add('the logout has left data')
  await copy.close()
  return [...wrong]
}

test('a copy stays readable whatever a proxy answers, catches up, and ends at a logout', { timeout }, async (t) => {
  // The client's pauses are a random share of up to 15 s.
  const { random } = Math
  const shortened = mock.method(Math, 'random', () => random() / 5000)
  t.teardown(() => { shortened.mock.restore() })
  const drawn = new Set<string>()
  for (const seed of seeds) t.deepEqual(await run(t, seed, drawn), [], `seed ${seed}`)
  if (hasDefaultSeeds && seeds.length >= 20) t.deepEqual(Object.keys(faults).filter(name => !drawn.has(name)), [], 'each fault was drawn')
})
