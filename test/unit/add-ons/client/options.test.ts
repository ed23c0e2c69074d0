import test from 'tape'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { acquire } from '../../../../lib/add-ons/lock/index.ts'
import { secrets, servedCluster } from '../../../support/served.ts'
import { defer, errorCode } from '../../../support/toolkit.ts'

const timeout = 60_000
const required = { secret: secrets.all, transport: (): never => { throw new Error('This client does not connect') } }

test('an option that would protect the caller is refused, unless a transport may use it', { timeout }, async (t) => {
  const plain = { secret: secrets.all, peers: ['127.0.0.1:1'] }
  const url = `quorum-level://:${encodeURIComponent(secrets.all)}@127.0.0.1:1`
  const remedies = {
    tls: ['ssl', 'ca', 'rejectUnauthorized'],
    sublevel: ['sublevel', 'keyPrefix', 'namespace'],
    readOnly: ['readonly', 'read_only'],
    secret: ['cluster']
  }
  for (const [remedy, names] of Object.entries(remedies)) {
    for (const name of names) {
      for (const value of [true, 'text', {}, undefined]) {
        const refusal = new RegExp(`TypeError.*'${name}': .*${remedy}`)
        t.throws(() => connect(url, { [name]: value }), refusal, name)
        t.throws(() => connect({ ...plain, [name]: value }), refusal, name)
        if (remedy === 'tls') await connect({ ...required, [name]: value }).close()
        else t.throws(() => connect({ ...required, [name]: value }), refusal, name)
      }
      if (remedy !== 'readOnly') await connect({ ...plain, [name]: false }).close()
    }
  }
})

test('with readOnly, a client reads, and no kind of write reaches the cluster', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  await a.db.put('n', '1')
  const db = client({ readOnly: true })
  const writes = [
    () => db.put('key', 'value'), () => db.del('n', { ifValue: '1' }), () => db.clear(), () => db.increment('n'),
    () => db.batch().del('n').write({ idempotencyKey: 'once' }), () => db.transaction(tx => tx.del('n')),
    () => db.put('key', 'value', { ephemeral: true }), () => acquire(db, 'lock')
  ]
  for (const write of writes) t.equal(await errorCode(write), 'LEVEL_UNAUTHORIZED', String(write))
  let [refused, refusedInTurn] = [0, 0]
  await Promise.all(Array.from({ length: 100 }, (_, i) => db.put(`k${i}`, 'v').catch(() => {
    if (refused++ === 0) setImmediate(() => { refusedInTurn = refused })
  })))
  await new Promise(resolve => setImmediate(resolve))
  t.equal(refusedInTurn, 100, 'a batch is refused as a whole, not write by write')
  t.deepEqual([await db.transaction(tx => tx.get('n')), await db.iterator().all()], ['1', [['n', '1']]])
})

test('a foreign option reaches the hooks', { timeout }, async (t) => {
  const db = connect({ ...required, colour: 'red', unset: undefined } as typeof required)
  defer(t, () => db.close())
  const seen = await new Promise<any>(resolve => { db.hooks.postopen.add(async options => { resolve(options) }) })
  t.equal(seen.colour, 'red')
  t.throws(() => connect({ ...required, timeout: 5 } as typeof required), /TypeError.*did you mean 'timeoutMs'/)
})

test('a peer that asks for protection is refused, and its other properties pass', { timeout }, async (t) => {
  for (const peer of [{ host: '127.0.0.1', port: 1 }, { dns: 'localhost', port: 1 }]) {
    for (const name of ['tls', 'ssl', 'secret']) {
      t.throws(() => connect({ ...required, peers: [{ ...peer, [name]: true }] }), new RegExp(`TypeError.*'peers\\[0\\].${name}'`))
    }
    await connect({ ...required, peers: [{ ...peer, family: 4, weight: 1, tls: false } as never] }).close()
  }
})
