/**
 * Three devices with two tabs each count on three nodes, through lost replies, late and slow requests, reloads,
 * failovers, lasting errors and a proxy that refuses pushes. Two cancel mutations, and the profile of the third is
 * restored from backups. With an even seed, the web servers are clients of the nodes, and lose their connections too.
 */
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { AnyLevel } from '../../../../index.ts'
import type { Copy, Mutators } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import { SKIP } from '../../../../lib/add-ons/live/format.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { servedCluster } from '../../../support/served.ts'
import { hasDefaultSeeds } from '../../../support/seeds.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { eventually } from '../../../support/toolkit.ts'
import { CollectionJudge } from './collection-judge.ts'
import type { Fetch } from './support.ts'
import { secret, url } from './support.ts'

const seeds = searchSeeds(20, 5)
const timeout = 180_000 + 10_000 * seeds.length
const json = { valueEncoding: 'json' }

/** `fate`: the reason with which the server rejects it. `padding` makes it too large for the proxy. */
interface Add { device: string, token: number, fate?: 'no' | 'failed' | undefined, padding?: string | undefined }

const PROXY_BYTES = 500

/** Neither the counter nor the list of a device's tokens is idempotent, and the list shows the order. */
const mutators = {
  async add (tx, { device, token, fate }: Add, server) {
    tx.put('count', (await tx.get('count') ?? 0) + 1)
    tx.put(device, [...await tx.get(device) ?? [], token])
    if (server !== undefined && fate === 'no') tx.reject('no')
    if (server !== undefined && fate === 'failed') throw Object.assign(new Error('Lasting'), { code: 'LEVEL_IO_ERROR' })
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
  /** On a machine that stalls, the cluster itself may fail one mutation five times. */
  let hasStalled = false
  const nodes = servers.map(({ db, replicator }) => ({
    db: db.sublevel<string, any>('counts', json),
    streams: live(replicator, {
      secret,
      devices: db.sublevel('devices'),
      heartbeatMs: 200,
      mutatorRetryMs: 1,
      onError (error) {
        if (/TIMEOUT|CONFLICT|IN_DOUBT/.test((error as any).code)) hasStalled = true
        else if (error.message !== 'Lasting') wrong.push(String(error.stack))
      }
    })
  }))
  let [isCalm, slowLeft, setAside] = [false, 3, Promise.resolve()]
  const late: Array<() => Promise<unknown>> = []
  /** The proxy refuses pushes of more than `bytes`. With the status 0, it closes the connection. */
  const drawRule = (bytes: number) => ({ bytes, status: random.pick([0, 400, 403, 403, 405, 413, 429, 502]) })
  const forGood = drawRule(seed % 3 === 0 ? Infinity : PROXY_BYTES)
  let rule = forGood

  const fetch: Fetch = async (url, { signal, ...init }) => {
    const { streams, db } = network.pick(nodes)
    const isPush = init.method === 'POST'
    if (isPush && (init.body as string).length > rule.bytes) {
      seen.add(rule.bytes === 0 ? 'refused by status' : 'refused by size')
      if (rule.status === 0) throw new Error('Reset')
      return new Response(null, { status: rule.status })
    }
    const fault = isCalm ? '' : network.pick(['', '', '', '', '', 'cut', 'cut', 'lost reply', 'late request', 'replaced', 'expired', 'slow'])
    if (isPush) seen.add(fault)
    if (isPush && bug.body) init.body = bug.body(init.body as string)
    if (fault === 'replaced') delete init.headers['last-event-id']
    if (fault === 'expired') return new Response(null, { status: 401 })
    const ask = (): Promise<Response> => streams.response(new Request(url, init), { user: 'ann', db, mutators })
    const drop = async (): Promise<unknown> => await (await ask()).body?.cancel()
    if (fault === 'late request') late.push(drop)
    if (fault === 'lost reply') await drop()
    if (fault === 'late request' || fault === 'lost reply') throw new Error('Lost')
    // The page sets a push aside after half a second, and reads beside it. Its request waits, or its answer.
    const isSlow = isPush && fault === 'slow' && slowLeft-- > 0
    const [before, after] = isSlow ? network.pick([[650, 0], [0, 650], [550, 100]] as const) : [0, 0]
    if (isSlow) setAside = delay(500)
    if (before > 0) await delay(before)
    const response = await ask()
    if (after > 0) await delay(after)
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

  const devices = ['phone', 'laptop', 'restored'].map(name => {
    const local = new MemoryLevel<string, any>(json)
    const judge = new CollectionJudge(local, new Random(seed + 3e6))
    const [data, meta, outbox] = ['live', 'live-state', 'live-outbox'].map(name => local.sublevel<string, any>(name, json)) as [any, any, any]
    /** The oracle: every mutation that the page has stored, by id and in order, and what it has last been told of it. */
    const made = new Map<string, Add & { told: string }>()
    const pending = new Set<string>()
    const check = async (): Promise<void> => {
      const rows = await outbox.values().all()
      const cancelled: string[] = rows.pop()?.cancelled ?? []
      const tell = (id: string, told: string): void => { Object.assign(made.get(id) ?? {}, { told }) }
      for (const id of pending) tell(id, 'applied')
      pending.clear()
      for (const { id, name, args, reason } of rows) {
        if (name === SKIP) cancelled.push(id)
        else made.set(id, { ...JSON.parse(args), told: reason ?? 'pending' })
        if (name !== SKIP && reason === undefined) pending.add(id)
      }
      for (const id of cancelled) tell(id, 'cancelled')
      if ((await meta.get('state'))?.complete !== true) return
      const { count = 0, ...lists } = Object.fromEntries(await data.iterator().all())
      if (count !== Object.values(lists).flat().length) wrong.push(`${name} shows the count ${count}`)
      // Until its first push, a restored profile cannot know which of its mutations the data include.
      if (name === 'restored') return
      const list: number[] = lists[name] ?? []
      // A mutation that is cancelled too late comes back with the server's data.
      const shown = [...made.values()].filter(({ told, token }) => /pending|applied/.test(told) || (told === 'cancelled' && list.includes(token)))
      if (String(list) !== String(shown.map(({ token }) => token))) wrong.push(`${name} shows ${list} for ${shown.map(({ token }) => token)}`)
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
        if (copy !== undefined) judge.watch(copy, 'ann')
        let error: unknown = null
        // Ends the pause before the next request.
        copy?.addEventListener('change', () => {
          if (copy.error !== error && (error = copy.error) !== null) setTimeout(() => { copy.sync().catch(expected) }, 5)
        })
      }
    }
    const raw = { valueEncoding: 'utf8' }
    let backup: Array<[string, string]> | undefined
    /** The tokens that each copy of the profile has made or inherited, the current copy last. A restore starts one. */
    const histories: number[][] = [[]]
    let backedUp: number[] = []
    const backUpOrRestore = async (): Promise<void> => {
      if (backup === undefined || random.chance(0.3)) {
        backup = await local.iterator(raw).all()
        backedUp = [...histories.at(-1) ?? []]
        return
      }
      await Promise.all(tabs.map(copy => copy?.close()))
      await local.clear()
      histories.push([...backedUp])
      await batch(backup.map(([key, value]) => ({ type: 'put', key: Buffer.from(key), value: Buffer.from(value) })), {})
      pending.clear()
      await check()
    }
    return { name, made, pending, histories, tab, tabs, judge, backUpOrRestore }
  })

  const failsAt = random.below(80)
  const port = random.pick(members).port
  for (let step = 0; step < 100 && wrong.length === 0; step++) {
    await setAside
    const { name, tab, pending, histories, backUpOrRestore } = random.pick(devices)
    const copy = await tab(random.below(2))
    const choice = random.below(23)
    if (step === failsAt) board.unplug(port)
    if (step === failsAt + 15) board.plug(port)
    if (random.chance(0.1)) wires.at(-1 - random.below(2))?.dropClient()
    if (random.chance(0.08)) rule = rule === forGood ? drawRule(random.pick([0, PROXY_BYTES / 2])) : forGood
    const fate = random.chance(0.15) ? 'no' : random.chance(0.04) ? 'failed' : undefined
    const padding = name !== 'restored' && random.chance(0.03) ? 'x'.repeat(PROXY_BYTES) : undefined
    if (choice < 12) histories.at(-1)?.push(step)
    if (choice < 12) await copy.mutate('add', { device: name, token: step, fate, padding }).catch(expected)
    else if (choice >= 20 && name === 'restored') await backUpOrRestore()
    else if (choice >= 21 && pending.size > 0) copy.cancel(random.pick([...pending])).catch(expected)
    else if (choice < 14) await copy.close()
    else if (choice < 16) void late.shift()?.()
    else if (choice < 17) await copy.dismiss((await copy.outbox()).rejected[0]?.id ?? '').catch(expected)
    // Only a tab that runs can answer, so the wait is short.
    else await copy.sync({ signal: AbortSignal.timeout(100) }).catch(error => error.code === 'LEVEL_ABORTED' || expected(error))
    for (let turns = random.below(8); turns > 0; turns--) await nextTurn()
  }

  isCalm = true
  board.plug(port)
  // While no push gets through, each device still reads what is written.
  rule = drawRule(0)
  await eventually(() => nodes[0]?.db.put('news', []).then(() => true, () => false))
  for (const { tab } of wrong.length === 0 ? devices : []) await eventually(async () => await (await tab(0)).db.has('news').catch(() => false))
  rule = forGood
  for (const { tab, made, pending } of devices) {
    for (const id of [...pending]) if (made.get(id)?.padding) (await tab(0)).cancel(id).catch(expected)
    await eventually(async () => wrong.length > 0 || (await (await tab(0)).outbox()).pending.length === 0)
  }
  for (const { name, made, histories, tab } of wrong.length === 0 ? devices : []) {
    const outcomes = new Map<string, boolean>()
    for (const [id, { told }] of made) if (told === 'cancelled') outcomes.set(id, await (await tab(0)).cancel(id))
    await Promise.all(late.splice(0).map(send => send()))
    await eventually(async () => await (await tab(0)).sync().then(() => true, expected))
    const stored = await eventually(() => nodes[0]?.db.iterator().all().catch(() => null))
    const list: number[] = new Map(stored).get(name) ?? []
    // A late request of a discarded copy may run after what the restored copy has sent as a new device.
    for (const history of histories) {
      const own = list.filter(token => history.includes(token))
      if (own.some((token, i) => token <= (own[i - 1] ?? -1))) wrong.push(`the server has ${list}, twice or out of order`)
    }
    for (const [id, { token, fate, padding, told }] of made) {
      seen.add(told === 'cancelled' && outcomes.get(id) === false ? 'too late' : told)
      // A restore discards what was made after the backup, sent or not.
      if (name === 'restored' && /unknown|pending/.test(told)) continue
      const isApplied = told === 'applied' || (outcomes.get(id) === false && fate === undefined)
      const isRight = told === (fate ?? 'applied') || told === 'cancelled' || (told === 'refused' && padding) || (hasStalled && /failed|timeout/.test(told))
      if (!isRight || list.includes(token) !== isApplied) wrong.push(`the server has ${list}, and ${token} of ${name} is ${told}`)
    }
    if (JSON.stringify(await (await tab(0)).db.iterator().all()) !== JSON.stringify(stored)) wrong.push(`${name} differs at the end`)
  }
  for (const { judge } of wrong.length === 0 ? devices : []) wrong.push(...await judge.verdict())
  await Promise.all(devices.flatMap(({ tabs }) => tabs.map(copy => copy?.close())))
  await Promise.all([...clients ?? [], ...members.map(({ db }) => db)].map(db => db.close()))
  return wrong
}

test('each mutation shows once at all times, and is applied once and in order', { timeout }, async (t) => {
  const seen = new Set<string>()
  const missing = (): string[] => [
    'cut', 'death', 'expired', 'late request', 'lost reply', 'replaced', 'slow', 'refused by size', 'refused by status',
    'applied', 'no', 'failed', 'unknown', 'cancelled'
  ].filter(each => !seen.has(each))
  for (const seed of seeds) t.deepEqual(await run(t, seed, seen), [], `seed ${seed}`)
  if (!hasDefaultSeeds) return
  for (let seed = 1; missing().length > 0 && seed <= 50; seed++) {
    if (!seeds.includes(seed)) t.deepEqual(await run(t, seed, seen), [], `seed ${seed}`)
  }
  t.deepEqual(missing(), [])
})

let renumbered = 0
const bugs: Record<string, Bug> = {
  'a repeated push is taken for a new one': { body: body => body.replaceAll(/"n":\d+/g, () => `"n":${++renumbered}`) },
  'a stream does not tell which mutations it includes': { text: text => text.includes('"receipt"') ? text : text.replace(/"progress":\{"n":\d+/, '"progress":{"n":0') },
  'a receipt is settled before its effects': { text: text => text.includes('"receipt"') ? text + 'data: {"type":"ready"}\n\n' : text }
}

for (const [name, bug] of Object.entries(bugs)) {
  test(`a planted bug is caught: ${name}`, { timeout }, async (t) => {
    let wrong: string[] = []
    for (let seed = 1; seed <= 20 && wrong.length === 0; seed++) wrong = await run(t, seed, new Set(), bug)
    t.match(wrong[0] ?? '', /shows|the server has/)
  })
}
