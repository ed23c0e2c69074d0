import { getEventListeners } from 'node:events'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { cluster, defer, errorCode } from '../../support/toolkit.ts'

const timeout = 60_000
const secret = 'the secret of the clients'

test('a signal ends only its own wait in ready(), on a member, an observer and a client', { timeout }, async t => {
  const { a, start } = await cluster(t, { secret: 'the secret of the members' })
  serve(a.replicator, { clients: [{ secret }] })
  const reachable = Promise.withResolvers<void>()
  const transport = async () => await reachable.promise.then(() => a.replicator.createServer())
  const client = connect({ secret, transport, timeoutMs: timeout })
  defer(t, () => client.close())
  const member = start('d', { transport, peers: [{ host: 'a', port: 1 }] }).replicator
  const observer = start('e', { transport, peers: [{ host: 'a', port: 1 }], role: 'observer' }).replicator
  const owners = [member, observer, client]
  for (const node of [member, observer]) node.on('error', () => {})

  const { signal } = new AbortController()
  const patient = owners.map(owner => owner.ready({ signal }))
  for (const owner of owners) {
    const early = AbortSignal.abort('early')
    t.equal(await errorCode(owner.ready({ signal: early })), 'LEVEL_ABORTED')
    const error = await owner.ready({ signal: AbortSignal.timeout(20) }).catch(error => error)
    t.deepEqual([error.code, error.cause.name], ['LEVEL_ABORTED', 'TimeoutError'])
  }
  await member.close()
  t.equal(await errorCode(patient.shift() as Promise<void>), 'LEVEL_REPLICATOR_CLOSED')
  reachable.resolve()
  await Promise.all(patient)
  t.deepEqual(getEventListeners(signal, 'abort'), [], 'no listener is left')
  t.equal(await errorCode(client.ready({ signal: AbortSignal.abort() })), 'LEVEL_ABORTED', 'even if it is ready')
})

test('a signal ends ready() while the database opens', { timeout }, async t => {
  const opening = Promise.withResolvers<void>()
  const db = new MemoryLevel()
  db.hooks.postopen.add(() => opening.promise)
  const replicator = Replicator(db)
  defer(t, () => db.close())
  const controller = new AbortController()
  const waiting = errorCode(replicator.ready({ signal: controller.signal }))
  controller.abort()
  t.equal(await waiting, 'LEVEL_ABORTED')
  opening.resolve()
  await replicator.ready()
})
