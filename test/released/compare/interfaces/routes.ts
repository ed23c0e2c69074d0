/** The status, the headers and the body of each reply of a monitor. */
import type { Test } from 'tape'
import { eventually } from '../../../support/toolkit.ts'
import type { Build } from './build.ts'
import type { Observations } from './observations.ts'
import { record, reduceLines, stable } from './observations.ts'
import { openShop, post, secrets, startWatch } from './shop.ts'
import { openTrio } from './trio.ts'

interface Details {
  /** The release that first has this route or field. */
  readonly since?: string
  /** Default: the admin's. */
  readonly token?: string
  /** The reply has measurements, so only the names and types of its fields are compared. */
  readonly shape?: true
}

type AdminRequest = [route: string, body: object | string, details?: Details]

const shape = true
const [writer, reader] = [{ token: secrets.writer }, { token: secrets.reader }]
const mail = { queue: 'mail' }
const orders = { table: 'orders' }
const order = { id: 5, status: 'open', total: 1, placed: '2020-02-01T12:00:00+02:00' }
const headerNames = ['content-type', 'cache-control', 'allow', 'location', 'retry-after', 'x-content-type-options']

/** A page that the last release lacks is named like `GET /new.json since 1.0.0`. */
export const pageRequests = [
  'GET /', 'GET /status.json', 'GET /node.json', 'GET /digest.json', 'GET /metrics', 'GET /livez', 'GET /readyz',
  'GET /readyz?reads', 'HEAD /readyz', 'POST /readyz', 'GET /missing', 'GET /admin', 'GET /admin/', 'GET /admin/get'
]

/** Each is sent twice: for a reply as lines, and with `?reply=json`. */
export const reads: readonly AdminRequest[] = [
  ['token', {}], ['token', {}, writer], ['token', {}, reader], ['token', {}, { token: 'a-token-that-the-node-was-not-given' }],
  ['missing', {}], ['get', 'no JSON'], ['get', {}], ['get', { keys: ['k/1'], unknown: true }],
  ['get', { keys: ['k/1', 'missing', 'bytes', 'größe'] }], ['get', { keys: ['session'], ttl: true }],
  ['get', { keys: ['ann'], local: true }, reader], ['del', { key: 'ann' }, reader], ['members', {}, writer],
  ['scan', { prefix: 'k/' }], ['scan', { gt: 'k/1', lte: 'k/3', reverse: true, limit: 1, keysOnly: true }],
  ['scan', { prefix: 'session', ttl: true }], ['scan', {}, reader], ['scan', { limit: null }],
  ['snapshot', { sublevels: [['users']] }], ['watch', { since: 'nonsense' }],
  ['tables', {}], ['tables', { table: 'missing' }],
  ['row', { ...orders, key: 1 }], ['row', { ...orders, key: '1' }], ['row', { ...orders, key: { typed: '1' } }],
  ['row', { table: 'people', key: ['red', 'ann'] }], ['row', { table: 'missing', key: 1 }],
  ['find', orders], ['find', { ...orders, limit: 1, reverse: true }], ['find', { ...orders, index: 'missing' }],
  ['find', { ...orders, index: 'byStatus', eq: ['open'], gt: 11 }], ['find', { ...orders, gte: '1' }],
  ['find', { ...orders, index: 'byPlaced', lte: { typed: '2020-01-02' }, all: true }],
  ['find', { ...orders, contains: 'zoë', field: 'note' }], ['find', { ...orders, after: 'nonsense' }],
  ['queues', {}], ['counts', {}], ['dead', { ...mail, limit: 2 }], ['dead', { queue: 'missing' }], ['schedules', mail],
  ['job', { ...mail, id: 'later' }], ['job', { ...mail, id: 'missing' }], ['jobs', { ...mail, state: 'dead', limit: 1 }],
  ['jobs', { ...mail, state: 'lost' }], ['locks', {}], ['members', {}, { shape }], ['scrub', {}, { shape }],
  ['overwritten', {}], ['acknowledge', {}], ['remove', { member: 'nobody' }], ['recover', { members: ['nobody'] }],
  ['put', { entries: [{ key: 'k/1', value: 'x', ifValue: null }] }], ['del', { key: 'k/1', ifValue: 'x' }], ['clear', {}],
  ['write', { operations: [{ type: 'put', ...orders, row: { ...order, id: 1 } }], dryRun: true }],
  ['write', { operations: [{ type: 'insert', ...orders, row: { ...order, id: 1 } }] }],
  ['write', { operations: [{ type: 'put', ...orders, row: { ...order, status: 'lost' } }] }],
  ['write', { operations: [{ type: 'put', table: 'people', row: { team: 'x', name: 'y', email: 'ann@example.com' } }] }],
  ['write', { operations: [{ type: 'del', ...orders, key: 1, ifVersion: null }] }]
]

/** Each is sent once, with `?reply=json`: it writes, or its lines of progress depend on timing. */
export const writes: readonly AdminRequest[] = [
  ['put', { entries: [{ key: 'w/1', value: { base64: '/wA=' } }, { key: 'w/2', value: '2', ttlMs: 86_400_000 }] }, writer],
  ['put', { ifAbsent: true, entries: [{ key: 'w/1', value: '1' }, { key: 'w/3', value: '3' }] }],
  ['put', { idempotencyKey: 'once', entries: [{ key: 'w/4', value: '4' }] }],
  ['put', { idempotencyKey: 'once', entries: [{ key: 'w/4', value: 'other' }] }],
  ['put', { sublevel: 'people', entries: [{ key: 'raw', value: '{}' }] }],
  ['del', { key: 'w/3', ifValue: '3' }], ['del', { key: 'missing' }], ['scan', { prefix: 'w/', ttl: true }],
  ['clear', { prefix: 'w/' }],
  ['write', {
    idempotencyKey: 'checkout',
    operations: [
      { type: 'insert', ...orders, row: order }, { type: 'del', ...orders, key: 2 }, { type: 'del', ...orders, key: 99 },
      { type: 'add', ...mail, id: 'new', payload: { to: 'new' } }, { type: 'add', ...mail, id: 'new', payload: {} },
      { type: 'runNow', ...mail, id: 'later' }, { type: 'pause', ...mail }
    ]
  }, writer],
  ['write', { idempotencyKey: 'checkout', operations: [{ type: 'resume', ...mail }] }, writer],
  ['find', orders], ['job', { ...mail, id: 'new' }],
  ['revive', { ...mail, ids: ['dead-1', 'missing'] }], ['discard', { ...mail, all: true }], ['counts', {}],
  ['restore', { table: 'people', entries: [{ key: 'no key of a row', value: '{}' }] }],
  ['check', orders], ['check', { table: 'people', repair: true }], ['erase', { prefix: 'k/' }, { shape }]
]

export async function observeRoutes (t: Test, build: Build): Promise<Observations> {
  const shop = await openShop(t, build)
  const observations: Observations = {}

  async function send ([route, body, details = {}]: AdminRequest, query: string): Promise<void> {
    if (!build.has(details.since)) return
    const response = await post(shop.url, route + query, body, details.token)
    const reply = reduceLines(await response.text(), details.shape)
    const subject = `POST /admin/${route}${query} ${JSON.stringify(body)}${details.token === undefined ? '' : ` with ${details.token}`}`
    record(observations, subject, { ...headOf(response), reply })
  }

  async function page (request: string, suffix = ''): Promise<void> {
    const [method = '', path = '', , since] = request.split(' ')
    if (!build.has(since)) return
    const { response, text } = await eventually(async () => {
      const headers = { accept: 'text/html', ...path === '/digest.json' && { 'quorum-level-token': secrets.admin } }
      const response = await fetch(shop.url + path, { method, redirect: 'manual', headers })
      const text = await response.text()
      // The monitor leaves the queues out while their count takes long.
      return !(response.ok && ['/metrics', '/status.json'].includes(path) && !text.includes('"mail"')) && { response, text }
    })
    const body = path === '/metrics' ? metricsIn(text) : path.endsWith('.json') && response.ok ? reduceLines(text, true) : undefined
    record(observations, request + suffix, { ...headOf(response), body })
  }

  for (const request of pageRequests) await page(request)
  for (const request of reads) for (const query of ['', '?reply=json']) await send(request, query)

  const { response, first, lines } = await startWatch(shop.url, 'w/')
  for (const request of writes) await send(request, '?reply=json')
  await send(['put', { entries: [{ key: 'w/last', value: '' }] }], '')
  const watched = []
  for await (const line of lines) {
    // How many lines have no changes depends on timing.
    if (line.changes?.length !== 0) watched.push(line)
    if (JSON.stringify(line).includes('w/last')) await shop.close()
  }
  observations['POST /admin/watch during the writes'] = { ...headOf(response), reply: stable([first, ...watched]) }

  for (const request of ['GET /livez', 'GET /readyz', 'GET /digest.json']) await page(request, ' of a stopped node')
  await send(['put', { entries: [{ key: 'late', value: '1' }] }], '?reply=json')

  const { urls: [member] } = await openTrio(t, build)
  observations['GET /metrics of one of three members'] = metricsIn(await (await fetch(`${member}/metrics`)).text())
  return observations
}

function headOf ({ status, headers }: Response): object {
  return { status, headers: Object.fromEntries(headerNames.filter(name => headers.has(name)).map(name => [name, headers.get(name)])) }
}

/** The type of each metric, and the names of the labels of each series. A further label changes the result of a query. */
function metricsIn (text: string): object {
  return Object.fromEntries(text.split('\n').flatMap(line => {
    const [, metric, type] = /^# TYPE (\w+) (\w+)/.exec(line) ?? []
    if (metric !== undefined) return [[`type of ${metric}`, type]]
    const [series] = /^\w+/.exec(line) ?? []
    return series === undefined ? [] : [[`${series}{${line.match(/\w+(?==")/g)?.sort().join() ?? ''}}`, 'exists']]
  }))
}
