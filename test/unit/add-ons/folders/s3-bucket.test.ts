/** A bucket that refuses all uploads. `archive/s3.test.ts` has the tests with a real service. */
import type { Test } from 'tape'
import test from 'tape'
import { s3 } from '../../../../lib/add-ons/archive/index.ts'
import { serve } from '../../../support/admin.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 30_000
const names = ['file-1', 'file-2', 'file-3']

/** Each file contains 'one'. */
async function lockedBucket (t: Test) {
  const address = await serve(t, (request, response) => {
    const query = new URLSearchParams(request.resume().url?.split('?')[1])
    if (request.method === 'PUT') return response.writeHead(403).end('<Error><Code>AccessDenied</Code></Error>')
    if (!query.has('list-type')) return response.setHeader('content-type', 'application/octet-stream').end('one')
    const listed = names.filter(name => name > (query.get('start-after') ?? ''))
    response.end(`<ListBucketResult>${listed.map(name => `<Contents><Key>${name}</Key></Contents>`).join('')}</ListBucketResult>`)
  })
  return s3({ bucket: 'backups', endpoint: `http://${address}`, credentials: { accessKeyId: 'id', secretAccessKey: 'key' } })
}

test('a listing from a name includes that name', { timeout }, async (t) => {
  const listed = await (await lockedBucket(t)).listFrom?.('file-2')
  t.deepEqual(listed?.slice(-2), ['file-2', 'file-3'])
})

test('a refused upload succeeds only if the file has its bytes', { timeout }, async (t) => {
  const folder = await lockedBucket(t)
  t.equal(await errorCode(folder.create('file-1', Buffer.from('one'))), 'resolved')
  t.equal(await errorCode(folder.create('file-1', Buffer.from('two'))), 'AccessDenied')
})
