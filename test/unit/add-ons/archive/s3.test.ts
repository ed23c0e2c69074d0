import { once } from 'node:events'
import { createServer } from 'node:http'
import { createSecureServer } from 'node:http2'
import type { AddressInfo, Socket } from 'node:net'
import { connect, createServer as createRelay } from 'node:net'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restore, s3, verify } from '../../../../lib/add-ons/archive/index.ts'
import type { Folder } from '../../../../lib/add-ons/archive/index.ts'
import { authority } from '../../../interop/certificate.ts'
import { rejection } from '../../replicator/trio.ts'
import { credentials, listen, serveBucket, strictBucketOf } from './s3-server.ts'

const timeout = 60_000

test('a bucket is a folder', { timeout }, async (t) => {
  const endpoint = await serveBucket(t)
  const folder = s3({ bucket: 'backups', endpoint, prefix: 'shop/', credentials: async () => credentials })
  t.equal(String(folder), 's3://backups/shop/')
  t.deepEqual(await folder.list(), [])
  await folder.create('a.qla', Buffer.from('one'))
  await folder.create('a.qla', Buffer.from('one'))
  await s3({ bucket: 'backups', endpoint, credentials }).create('b.qla', Buffer.from('elsewhere'))
  await s3({ bucket: 'backups', endpoint, prefix: 'shop/old/', credentials }).create('c.qla', Buffer.from('elsewhere'))
  t.deepEqual(await folder.list(), ['a.qla'])
  t.equal(Buffer.from(await folder.read('a.qla')).toString(), 'one')
  await folder.delete('a.qla')
  await folder.delete('a.qla')
  t.deepEqual(await folder.list(), [])
  t.match(String(await rejection(folder.read('a.qla'))), /refuses GET shop\/a.qla: NoSuchKey/)
})

test('a listing has many pages', { timeout }, async (t) => {
  const { endpoint } = await strictBucketOf(t, await serveBucket(t), () => false)
  const folder = s3({ bucket: 'backups', endpoint, credentials })
  const names = Array.from({ length: 1010 }, (_, i) => `file-${String(i).padStart(4, '0')}.qla`)
  for (let i = 0; i < names.length; i += 50) await Promise.all(names.slice(i, i + 50).map(name => folder.create(name, new Uint8Array(1))))
  t.deepEqual((await folder.list()).sort(), names)
  t.deepEqual((await folder.listFrom?.('file-0005.qla'))?.sort(), names.slice(5))
})

test('where overwrites are refused, a repeated upload succeeds if the file has its bytes', { timeout }, async (t) => {
  const bucket = await strictBucketOf(t, await serveBucket(t), () => true)
  const folder = s3({ bucket: 'backups', endpoint: bucket.endpoint, credentials })
  for (let i = 0; i < 2; i++) await folder.create('a.qla', Buffer.from('one'))
  t.equal(bucket.refused, 2)
  for (const other of ['two', 'on', 'one more', '']) {
    t.match(String(await rejection(folder.create('a.qla', Buffer.from(other)))), /refuses PUT a.qla: (Retention|ObjectLocked)/)
  }

  const replicator = Replicator(new MemoryLevel<string, string>())
  const errors: Error[] = []
  const kept = archive(replicator, folder, { key: 'ab'.repeat(32), onError: error => errors.push(error) })
  for (const key of ['a', 'b']) await replicator.db.put(key, '1').then(() => kept.flush())
  await kept.close()
  await replicator.close()
  const into = new MemoryLevel<string, string>()
  await restore({ folder, into, key: 'ab'.repeat(32) })
  t.deepEqual([await into.keys().all(), errors], [['a', 'b'], []])
})

test('an archive in a bucket', { timeout }, async (t) => {
  const folder = s3({ bucket: 'backups', endpoint: await serveBucket(t), credentials })
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close(); await db.close() })
  const kept = archive(replicator, folder, { key: 'ab'.repeat(32) })
  await db.batch([{ type: 'put', key: 'a', value: '1' }, { type: 'put', key: 'b', value: '2' }])
  await kept.flush()
  await kept.close()
  const into = new MemoryLevel<string, string>()
  await restore({ folder, into, key: 'ab'.repeat(32) })
  t.deepEqual(await into.iterator().all(), [['a', '1'], ['b', '2']])
  t.ok((await verify(folder, { key: 'ab'.repeat(32) })).whole)
})

test('what the service refuses is told in its words', { timeout }, async (t) => {
  const endpoint = await serveBucket(t)
  const refusal = async (folder: Folder): Promise<string> => {
    const { code, message } = await rejection(folder.create('a.qla', new Uint8Array(1))) as Error & { code: string }
    t.ok(message.includes(code), message)
    return code
  }
  t.equal(await refusal(s3({ bucket: 'backups', endpoint, credentials: { ...credentials, secretAccessKey: 'wrong' } })), 'SignatureDoesNotMatch')
  t.equal(await refusal(s3({ bucket: 'other', endpoint, credentials })), 'NoSuchBucket')
})

test('a file may take long, as long as more of it comes', { timeout }, async (t) => {
  const endpoint = await listen(t, createServer(({ url }, response) => {
    const send = (left: number): void => {
      if (left === 0) response.end()
      else response.write('x', () => { setTimeout(() => { send(left - 1) }, 100) })
    }
    response.setHeader('Content-Type', 'binary/octet-stream')
    if (url === '/backups/slow.qla') send(15)
  }))
  const folder = s3({ bucket: 'backups', endpoint, credentials, timeoutMs: 1000 })
  t.equal(Buffer.from(await folder.read('slow.qla')).toString(), 'x'.repeat(15))
  t.match(String(await rejection(folder.read('mute.qla'))), /s3:\/\/backups\/ has sent nothing for 1 s: GET mute.qla/)
})

test('the retry of a timeout has a new connection, even if the service offers HTTP/2', { timeout }, async (t) => {
  const ca = authority()
  const trusted = getCACertificates()
  setDefaultCACertificates([ca.cert])
  t.teardown(() => { setDefaultCACertificates(trusted) })
  const service = createSecureServer({ ...ca.issue('bucket', { names: ['127.0.0.1'] }), allowHTTP1: true }, (_, response) => {
    response.writeHead(200, { 'content-type': 'binary/octet-stream' }).end('the file')
  })
  const sockets: Socket[] = []
  const relay = createRelay(near => {
    const far = connect((service.address() as AddressInfo).port, '127.0.0.1')
    near.on('error', () => {}).pipe(far).on('error', () => {}).pipe(near)
    sockets.push(near, far)
  })
  await Promise.all([service, relay].map(server => once(server.listen(0, '127.0.0.1'), 'listening')))
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    for (const server of [service, relay]) server.close()
  })
  const endpoint = `https://127.0.0.1:${(relay.address() as AddressInfo).port}`
  const folder = s3({ bucket: 'backups', endpoint, credentials, timeoutMs: 3000 })
  await folder.read('a.qla')
  // As behind a NAT that has forgotten the connection.
  for (const socket of sockets) socket.unpipe().resume()
  t.equal(await folder.read('a.qla').then(String, String), 'the file')
})

test("a request needs no global of undici, which a test runner's sandbox lacks", { timeout }, async (t) => {
  const endpoint = await listen(t, createServer((_, response) => {
    response.writeHead(200, { 'content-type': 'binary/octet-stream' }).end('the file')
  }))
  const folder = s3({ bucket: 'backups', endpoint, credentials })
  await folder.read('a.qla')
  const key = Symbol.for('undici.globalDispatcher.2')
  const shared = Reflect.get(globalThis, key)
  const realFetch = fetch
  t.teardown(() => { Object.assign(globalThis, { [key]: shared, fetch: realFetch }) })
  // The real `fetch()` belongs to the outer realm, which has the global.
  const outerFetch = (request: Request, options: any): Promise<Response> =>
    realFetch(request, { ...options, dispatcher: options.dispatcher ?? shared })
  Object.assign(globalThis, { [key]: undefined, fetch: outerFetch })
  t.equal(await folder.read('a.qla').then(String, String), 'the file')
})

test('what is no listing, or ends too early, is no empty bucket', { timeout }, async (t) => {
  const answers = [
    '<html>Log in to continue</html>',
    '<ListBucketResult><IsTruncated>true</IsTruncated><Key>a.qla</Key></ListBucketResult>',
    '<ListBucketResult><IsTruncated>false</IsTruncated><Key>a.qla</Key>',
    ...Array(2).fill('<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>1</NextContinuationToken></ListBucketResult>')
  ]
  const endpoint = await listen(t, createServer((_request, response) => { response.end(answers.shift()) }))
  const folder = s3({ bucket: 'backups', endpoint, credentials })
  for (let i = 0; i < 4; i++) t.match(String(await rejection(folder.list())), /does not list its files like S3/)
})
