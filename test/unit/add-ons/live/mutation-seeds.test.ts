/**
 * Two devices with two tabs each count on three nodes, through lost replies, late requests, reloads and failovers. With
 * an even seed, the web servers are clients of the nodes, and lose their connections too.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { AnyLevel } from '../../../../index.ts'
import type { Copy, Mutators } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { servedCluster } from '../../../support/served.ts'
import { scaled } from '../../../support/tier.ts'
import { eventually } from '../../../support/toolkit.ts'
import type { Fetch } from './support.ts'
import { secret, url } from './support.ts'

const seeds = Number(process.env.LIVE_SEEDS ?? scaled(20, 0.2))
const timeout = 180_000 + 10_000 * seeds
const json = { valueEncoding: 'json' }

interface Add { device: string, token: number, isRefused: boolean }

/** Neither the counter nor the list of a device's tokens is idempotent, and the list shows the order. */
const mutators = {
  async add (tx, { device, token, isRefused }: Add, server) {
    tx.put('count', (await tx.get('count') ?? 0) + 1)
    tx.put(device, [...await tx.get(device) ?? [], token])
    if (isRefused && server !== undefined) tx.reject('refused')
  }
} satisfies Mutators

/** What a planted bug does to the body of a push, or to the text of a stream. */
interface Bug { body?: (body: string) => string, text?: (text: string) => string }

/** Resolves with what was wrong, and adds what has happened to `seen`. */
async function run (t: Test, seed: number, seen: Set<string>, bug: Bug = {}): Promise<string[]> {
  const [random, network, disk] = [new Random(seed), new Random(seed + 1e6), new Random(seed + 2e6)]
  const wrong: string[] = []
  const { nodes: members, board, wires, client } = await servedCluster(t, { failureTimeoutMs: 400, readTimeoutMs: 200 })
  const clients = seed % 2 === 0 ? [client(), client()] : null
  const servers: Array<{ db: AnyLevel, replicator: Parameters<typeof live>[0] }> =
    clients?.map(db => ({ db, replicator: db })) ?? [...members]
  const nodes = servers.map(({ db, replicator }) => ({
    db: db.sublevel<string, any>('counts', json),
    streams: live(replicator, {
      secret,
      devices: db.sublevel('devices'),
      heartbeatMs: 200,
      onError: error => { if (!/TIMEOUT|CONFLICT|IN_DOUBT/.test((error as any).code)) wrong.push(String(error.stack)) }
    })
  }))
  let isCalm = false
  const late: Array<() => Promise<unknown>> = []

  const fetch: Fetch = async (url, { signal, ...init }) => {
    const { streams, db } = network.pick(nodes)
    const isPush = init.method === 'POST'
    const fault = isCalm ? '' : network.pick(['', '', '', '', '', 'cut', 'cut', 'lost reply', 'late request', 'replaced', 'expired'])
    if (isPush) seen.add(fault)
    if (isPush && bug.body) init.body = bug.body(init.body as string)
    if (fault === 'replaced') delete init.headers['last-event-id']
    if (fault === 'expired') return new Response(null, { status: 401 })
    const ask = (): Promise<Response> => streams.response(new Request(url, init), { user: 'ann', db, mutators })
    const drop = async (): Promise<unknown> => await (await ask()).body?.cancel()
    if (fault === 'late request') late.push(drop)
    if (fault === 'lost reply') await drop()
    if (fault === 'late request' || fault === 'lost reply') throw new Error('Lost')
    const response = await ask()
    if (response.body === null) return response
    const reader = response.body.getReader()
    let chunksLeft = fault === 'cut' ? network.below(4) : Infinity
    return new Response(new ReadableStream({
      async pull (controller) {
        const { value } = await reader.read()
        if (value !== undefined && chunksLeft-- > 0) return controller.enqueue(Buffer.from(bug.text?.(Buffer.from(value).toString()) ?? value))
        controller.close()
        await reader.cancel()
      },
      cancel: () => reader.cancel()
    }), response)
  }

  function expected (error: Error & { code?: string }): undefined {
    if (!/DIED|CLOSED|UNAUTHORIZED|INCOMPLETE/.test(error.code ?? '')) wrong.push(String(error.stack))
    return undefined
  }

  const devices = ['phone', 'laptop'].map(name => {
    const local = new MemoryLevel<string, any>(json)
    const [data, meta, outbox] = ['live', 'live-state', 'live-outbox'].map(name => local.sublevel<string, any>(name, json)) as [any, any, any]
    /** The oracle: every mutation that the page has stored, in order, and those whose rejection it has stored. */
    const [made, rejected] = [new Map<number, Add>(), new Set<number>()]
    const shown = (): number[] => [...made].filter(([n]) => !rejected.has(n)).map(([, { token }]) => token)
    const check = async (): Promise<void> => {
      for (const { n, args, reason } of await outbox.values({ lt: 'head' }).all()) {
        made.set(n, JSON.parse(args))
        if (reason !== undefined) rejected.add(n)
        if (reason !== undefined && reason !== 'refused') wrong.push(`a mutation ended as '${reason}'`)
      }
      if ((await meta.get('state'))?.complete !== true) return
      const { count = 0, ...lists } = Object.fromEntries(await data.iterator().all())
      if (String(lists[name] ?? []) !== String(shown())) wrong.push(`${name} shows ${lists[name]} for ${shown()}`)
      if (count !== Object.values(lists).flat().length) wrong.push(`${name} shows the count ${count}`)
    }
    // After each batch, what a reader or a reload would find must be right. The page may die before or after it.
    const batch = (local as any)._batch.bind(local)
    ;(local as any)._batch = async (...args: unknown[]) => {
      const dies = !isCalm && disk.chance(0.03)
      if (!dies || disk.chance(0.5)) await batch(...args)
      await check()
      if (!dies) return
      seen.add('death')
      throw Object.assign(new Error('The page died'), { code: 'DIED' })
    }
    const tabs: Array<Copy<string, any, typeof mutators> | undefined> = []
    const tab = async (i: number): Promise<Copy<string, any, typeof mutators>> => {
      for (;;) {
        const open = tabs[i]
        if (open?.status === 'live' || open?.status === 'syncing') return open
        const copy = tabs[i] = await mirror(local, url, { user: 'ann', mutators, fetch }).catch(expected)
        let error: unknown = null
        // Ends the pause before the next request.
        copy?.addEventListener('change', () => {
          if (copy.error !== error && (error = copy.error) !== null) setTimeout(() => { copy.sync().catch(expected) }, 5)
        })
      }
    }
    return { name, made, shown, tab, tabs }
  })

  const failsAt = random.below(80)
  const port = random.pick(members).port
  for (let step = 0; step < 100 && wrong.length === 0; step++) {
    const { name, tab } = random.pick(devices)
    const copy = await tab(random.below(2))
    const choice = random.below(20)
    if (step === failsAt) board.unplug(port)
    if (step === failsAt + 15) board.plug(port)
    if (random.chance(0.1)) wires.at(-1 - random.below(2))?.dropClient()
    if (choice < 12) await copy.mutate('add', { device: name, token: step, isRefused: random.chance(0.15) }).catch(expected)
    else if (choice < 14) await copy.close()
    else if (choice < 16) void late.shift()?.()
    else if (choice < 17) await copy.dismiss((await copy.outbox()).rejected[0]?.id ?? '').catch(expected)
    // Only a tab that runs can answer, so the wait is short.
    else await copy.sync({ signal: AbortSignal.timeout(100) }).catch(error => error.code === 'LEVEL_ABORTED' || expected(error))
    for (let turns = random.below(8); turns > 0; turns--) await nextTurn()
  }

  isCalm = true
  board.plug(port)
  for (const { tab } of devices) await eventually(async () => wrong.length > 0 || (await (await tab(0)).outbox()).pending.length === 0)
  await Promise.all(late.map(send => send()))
  for (const { name, made, shown, tab } of wrong.length === 0 ? devices : []) {
    await eventually(async () => await (await tab(0)).sync().then(() => true, expected))
    const stored = await eventually(() => nodes[0]?.db.iterator().all().catch(() => null))
    const accepted = [...made.values()].filter(({ isRefused }) => !isRefused).map(({ token }) => token)
    if (accepted.length < made.size) seen.add('rejection')
    const onServer = String(new Map(stored).get(name) ?? [])
    if (onServer !== String(accepted) || onServer !== String(shown())) wrong.push(`the server has ${onServer} for ${accepted}`)
    if (JSON.stringify(await (await tab(0)).db.iterator().all()) !== JSON.stringify(stored)) wrong.push(`${name} differs at the end`)
  }
  await Promise.all(devices.flatMap(({ tabs }) => tabs.map(copy => copy?.close())))
  await Promise.all([...clients ?? [], ...members.map(({ db }) => db)].map(db => db.close()))
  return wrong
}

test('each mutation shows once at all times, and is applied once and in order', { timeout }, async (t) => {
  const seen = new Set<string>()
  for (let seed = 1; seed <= seeds || (seen.size < 8 && seed <= 50); seed++) t.deepEqual(await run(t, seed, seen), [], `seed ${seed}`)
  t.deepEqual([...seen].sort(), ['', 'cut', 'death', 'expired', 'late request', 'lost reply', 'rejection', 'replaced'])
})

let renumbered = 0
const bugs: Record<string, Bug> = {
  'a repeated push is taken for a new one': { body: body => body.replaceAll(/"n":\d+/g, () => `"n":${++renumbered}`) },
  'a receipt is settled before its effects': { text: text => text.includes('"receipt"') ? text + 'data: {"type":"ready"}\n\n' : text }
}

for (const [name, bug] of Object.entries(bugs)) {
  test(`a planted bug is caught: ${name}`, { timeout }, async (t) => {
    let wrong: string[] = []
    for (let seed = 1; seed <= 20 && wrong.length === 0; seed++) wrong = await run(t, seed, new Set(), bug)
    t.match(wrong[0] ?? '', /shows|the server has/)
  })
}
