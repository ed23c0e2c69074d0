/** The parts of docs/live.md that start a page offline, log out, and go on after a full store. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { Copy } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror, purge } from '../../../../lib/add-ons/live/client/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { Replicator } from '../../../../index.ts'
import { defer, eventually, manual } from '../../../support/toolkit.ts'
import { json, settled } from './shop.ts'
import { secret, url } from './support.ts'

const timeout = 60_000
const page = manual('docs/live.md')

/** A page of Ann's, whose copy is complete. `site` says how its requests are answered. */
async function openPage (t: Test) {
  const db = new MemoryLevel()
  const streams = live(Replicator(db), { secret, devices: db.sublevel('devices') })
  defer(t, () => db.close())
  const stock = db.sublevel<string, number>('stock', json)
  await stock.put('milk', 5)
  const mutators = await page.run<any>('mutators', {}, 'mutators')
  const site = { isOnline: true, hasSession: true, visited: '' }
  const items = new Map<string, string>()
  const local = new MemoryLevel<string, number>(json)

  async function fetch (path: string, init?: RequestInit): Promise<Response> {
    if (!site.isOnline) throw new TypeError('offline')
    if (path === '/logout') site.hasSession = false
    if (!site.hasSession) return new Response(null, { status: 401 })
    if (path === '/me') return Response.json({ id: 'ann' })
    return await streams.response(new Request(path, init), { user: 'ann', db: stock, mutators })
  }
  async function open (): Promise<Copy<string, number>> {
    const copy = await mirror(local, url, { user: 'ann', mutators, fetch })
    defer(t, () => copy.close())
    return copy
  }
  const copy = await open()
  await copy.sync()
  const localStorage = {
    getItem: (key: string) => items.get(key) ?? null,
    setItem: (key: string, value: string) => items.set(key, value),
    removeItem: (key: string) => items.delete(key)
  }
  const location = { assign: (path: string) => { site.visited = path } }
  const scope = { copy, local, fetch, localStorage, location, purge }
  return { site, items, stock, scope, copy, local, open }
}

test('a page knows its user offline, until the session ends', { timeout }, async (t) => {
  const { site, items, scope, copy } = await openPage(t)
  for (site.isOnline of [true, false]) t.deepEqual(await page.run('user', scope, 'me'), { id: 'ann' })
  await page.run('expired', scope)
  Object.assign(site, { isOnline: true, hasSession: false })
  await copy.sync().then(() => { t.fail('synced') }, error => { t.equal(error.code, 'LEVEL_UNAUTHORIZED') })
  t.deepEqual([site.visited, items.size], ['/login', 0])
  site.visited = ''
  t.equal(await page.run('user', scope).catch(error => error.message), 'Not logged in')
  t.deepEqual([site.visited, items.size], ['/login', 0])
})

test('a logout leaves no copy, user or session', { timeout }, async (t) => {
  const { site, items, scope, local } = await openPage(t)
  await page.run('user', scope)
  await page.run('logout', scope)
  t.deepEqual([await local.keys().all(), items.size, site.hasSession, site.visited], [[], 0, false, '/login'])
})

test('a full store keeps its mutations, and a new mirror sends them once', { timeout }, async (t) => {
  const { stock, copy, local, open } = await openPage(t)
  let isFull = false
  const batch = local.batch.bind(local) as (...args: unknown[]) => Promise<void>
  // The mutation is the last write that fits.
  local.batch = (async (...args: unknown[]) => {
    if (isFull) throw new DOMException('', 'QuotaExceededError')
    isFull = true
    await batch(...args)
  }) as never
  let reloads = 0
  await page.run('quota', { copy, caches: { delete: () => true }, location: { reload: () => reloads++ } })
  await copy.mutate('take', { id: 'milk' })
  await eventually(() => copy.status === 'failed' && reloads > 0)
  t.deepEqual([(await copy.outbox()).pending.length, await stock.get('milk')], [1, 5])
  local.batch = batch as never
  t.deepEqual([await settled(await open()), await stock.get('milk')], [[], 4])
})

test('the service worker answers only for its files, and deletes only its old caches', { timeout }, async (t) => {
  const origin = 'http://localhost'
  const stored = new Map<string, string[]>([['files-0', ['/']], ['photos', []]])
  const listeners = new Map<string, (event: object) => void>()
  await page.run('worker', {
    self: { addEventListener: listeners.set.bind(listeners) },
    location: { origin },
    Request: function (path: string) { return { path } },
    caches: {
      open: async (name: string) => ({ addAll: (all: any[]) => stored.set(name, all.map(({ path }) => path)) }),
      keys: async () => [...stored.keys()],
      delete: async (name: string) => stored.delete(name),
      match: async (path: string, { cacheName }: any) => stored.get(cacheName)?.find(each => each === path)
    }
  })
  const emit = (type: string, url?: string, method = 'GET'): unknown => {
    let result: unknown
    const keep = (promise: unknown) => { result = promise }
    listeners.get(type)!({ request: { url, method }, waitUntil: keep, respondWith: keep })
    return result
  }
  for (const type of ['install', 'activate']) await emit(type)
  t.deepEqual([...stored.keys()], ['photos', 'files-1'])
  t.deepEqual([await emit('fetch', `${origin}/?tab=2`), await emit('fetch', `${origin}/page.js`)], ['/', '/page.js'])
  for (const path of ['/live', '/me', '/login']) t.equal(emit('fetch', origin + path), undefined, path)
  t.equal(emit('fetch', `${origin}/`, 'POST'), undefined)
  t.equal(emit('fetch', 'http://127.0.0.1/'), undefined)
})
