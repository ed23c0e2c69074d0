/** A worker that delivers each job to a receiver. Its arguments: its name, the receiver's URL, the clients' secret, and the nodes. */
import { connect } from '../../../lib/add-ons/client/index.ts'
import { queue } from '../../../lib/add-ons/queue/index.ts'

const [name, url = '', secret = '', ...peers] = process.argv.slice(2)
const db = connect({ peers, secret })

process.on('disconnect', () => { process.exit(1) })
queue(db, 'hooks', { leaseMs: Number(process.env.LEASE_MS) }).work(async ({ payload }, signal) => {
  await (await fetch(`${url}/${name}/${payload}`, { signal })).text()
  return async tx => tx.put(`sent/${payload}`, `${await tx.get(`sent/${payload}`) ?? ''}${name}`)
}, { concurrency: 4, onError () {} })
