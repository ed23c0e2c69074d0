import { Duplex, PassThrough } from 'node:stream'
import test from 'tape'
import { TOKEN_HEADER } from '../../../../lib/add-ons/http-api/protocol.ts'
import { PermanentError, queue } from '../../../../lib/add-ons/queue/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { startNode, TOKEN } from '../../../support/admin.ts'
import { eventually } from '../../../support/toolkit.ts'

test('the write routes of a lagging observer act on what a member has acknowledged', { timeout: 30_000 }, async (t) => {
  const address = { host: '127.0.0.1', port: 1 }
  const { db, replicator } = await startNode(t, address)
  let inbound = new PassThrough()
  function transport (): Duplex {
    const server = replicator.createServer()
    inbound = new PassThrough()
    return Duplex.from({ readable: server.pipe(inbound), writable: server } as any)
  }
  const observer = await startNode(t, { name: 'o', role: 'observer', peers: [address], transport })

  /** The observer receives nothing from before `missed` until a while after the request. */
  async function callAfter (missed: () => Promise<unknown>, route: string, body: object): Promise<any> {
    await observer.replicator.sync()
    inbound.cork()
    await missed()
    setTimeout(() => { inbound.uncork() }, 300)
    const request = { method: 'POST', headers: { [TOKEN_HEADER]: TOKEN }, body: JSON.stringify(body) }
    return await (await fetch(`http://${observer.node}/admin/${route}?reply=json`, request)).json()
  }

  const users = table(replicator, 'users', { key: ['id'] })
  await users.put({ id: 1 })
  await callAfter(() => users.del(1), 'write', { operations: [{ type: 'insert', table: 'users', row: { id: 1, isNew: true } }] })
  t.deepEqual(await users.get(1), { id: 1, isNew: true })

  await db.put('slot', 'taken')
  await callAfter(() => db.del('slot'), 'put', { entries: [{ key: 'slot', value: 'mine' }], ifAbsent: true })
  t.equal(await db.get('slot'), 'mine')

  const jobs = queue(replicator, 'jobs')
  await jobs.add(0, { id: 'job' })
  async function failJob (): Promise<void> {
    const worker = jobs.work(() => { throw new PermanentError('dead') }, { onError () {} })
    await eventually(async () => (await jobs.counts()).dead === 1)
    await worker.close()
  }
  t.equal((await callAfter(failJob, 'revive', { queue: 'jobs', ids: ['job'] })).changed, 1)
})
