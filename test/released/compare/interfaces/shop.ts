/** A node on a disk, with the same keys, tables, jobs and lock in each version. Commands and requests run against it. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import { z } from 'zod'
import { serve as listen } from '../../../support/serve-http.ts'
import { defer, eventually, tempDirectory } from '../../../support/toolkit.ts'
import type { Build } from './build.ts'
import { jsonLines } from './observations.ts'

export const secrets = {
  members: 'the-secret-of-the-members-of-the-shop',
  admin: 'the-token-of-the-admin-of-the-shop',
  writer: 'the-token-that-writes-all-the-data',
  reader: 'the-token-that-only-reads-the-users'
}

export interface Shop {
  /** Has the database in `db`, and its archive in `archive`. */
  readonly directory: string
  /** Of the monitor. */
  readonly url: string
  /** For members and observers. */
  readonly port: number
  /** Stops the node. Its monitor still answers. */
  close (): Promise<void>
}

const DAY_MS = 86_400_000
/** A busy machine must not make a call fail. */
export const patient = { failureTimeoutMs: 120_000, writeTimeoutMs: 120_000, readTimeoutMs: 120_000, demotion: 'off' }
export const logger = { debug () {}, info () {}, warn () {}, error () {} }

export async function openShop (t: Test, build: Build): Promise<Shop> {
  const { Replicator, archive, monitor, serve } = build.exports
  const directory = await tempDirectory(t)
  const server = createServer(socket => {
    socket.on('error', () => { socket.destroy() }).pipe(replicator.createServer()).on('error', () => { socket.destroy() }).pipe(socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  defer(t, () => server.close())
  const { port } = server.address() as AddressInfo
  const db = new ClassicLevel(join(directory, 'db'))
  const replicator = Replicator(db, { name: 'a', host: '127.0.0.1', port, secret: secrets.members, logger, ...patient })
  defer(t, () => db.close())
  serve(replicator, { clients: [{ secret: 'the-secret-of-the-clients-of-the-shop' }] })
  const backup = archive(replicator, join(directory, 'archive'))
  defer(t, () => backup.close())
  const dataTokens = [{ token: secrets.writer }, { token: secrets.reader, sublevel: 'users', readOnly: true }]
  const http = await listen(monitor(replicator, { archive: backup, adminToken: secrets.admin, dataTokens }))
  defer(t, http.close)
  await replicator.ready()
  await fill(build, replicator)
  // Some fields and metrics exist only once a scrub has ended.
  await replicator.scrub()
  await backup.checkpoint('filled')
  await backup.flush()
  // The monitor leaves the queues out while their count takes long.
  await eventually(async () => (await (await fetch(`${http.url}/metrics`)).text()).includes('queue="mail"'))
  return { directory, url: http.url, port, close: () => backup.close().then(() => db.close()) }
}

export function post (url: string, path: string, body: object | string, token = secrets.admin): Promise<Response> {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  return fetch(`${url}/admin/${path}`, { method: 'POST', headers: { 'quorum-level-token': token }, body: text })
}

/** Resolves with the first line of a watch, and an iterator of the others. */
export async function startWatch (url: string, prefix: string): Promise<{ response: Response, first: any, lines: AsyncGenerator<any> }> {
  const response = await post(url, 'watch', { prefix })
  async function * read (): AsyncGenerator<any> {
    const input = Readable.fromWeb(response.body as any)
    try {
      for await (const line of createInterface({ input })) yield * jsonLines(line)
    } finally {
      input.destroy()
    }
  }
  const lines = read()
  return { response, first: (await lines.next()).value, lines }
}

async function fill ({ exports: { acquire, queue, table } }: Build, replicator: any): Promise<void> {
  const { db } = replicator
  await db.batch(['k/1', 'k/2', 'k/3', 'größe'].map(key => ({ type: 'put', key, value: `value of ${key}` })))
  await db.put('bytes', Buffer.from([0xff, 0, 10]), { valueEncoding: 'buffer' })
  await db.put('session', 'ann', { ttlMs: DAY_MS })
  await db.sublevel('users').batch([{ type: 'put', key: 'ann', value: '1' }, { type: 'put', key: 'bob', value: '2' }])

  const orders = table(replicator, 'orders', {
    strict: true,
    schema: z.object({ id: z.number(), status: z.enum(['open', 'paid']), total: z.number(), placed: z.iso.datetime(), note: z.string().optional() }),
    key: ['id'],
    indexes: { byStatus: ['status', 'total'], byPlaced: ['placed'] }
  })
  const people = table(replicator, 'people', { key: ['team', 'name'], indexes: { byEmail: { fields: ['email'], unique: true } } })
  await orders.ready()
  await people.ready()
  for (const [i, note] of ['=1+1', 'with "quotes", and a comma', 'Zoë', undefined].entries()) {
    const placed = `2020-01-0${i + 1}T10:00:00.000Z`
    await orders.put({ id: i + 1, status: i % 2 === 0 ? 'open' : 'paid', total: 10.5 * (i + 1), placed, ...note && { note } })
  }
  await people.put({ team: 'red', name: 'ann', email: 'ann@example.com', zip: '01234', tags: ['a', 'b'] })
  await people.put({ team: 'red', name: 'bob', email: 'bob@example.com', address: { city: 'Oslo' } })

  const mail = queue(replicator, 'mail', { attempts: 1, leaseMs: DAY_MS })
  const worker = mail.work(() => { throw new Error('no such address') }, { onError () {} })
  for (const id of ['dead-1', 'dead-2', 'dead-3', 'dead-4']) {
    await mail.add({ to: id }, { id })
    await eventually(async () => (await mail.get(id))?.state === 'dead')
  }
  await worker.close()
  await mail.add({ to: 'later' }, { id: 'later', delayMs: DAY_MS })
  await mail.schedule('leap', '0 0 29 2 *', { to: 'all' })
  await acquire(replicator, 'nightly')
}
