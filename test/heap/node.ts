/**
 * `node.js SETUP INDEX`: a member like that of `quorum-level serve`, but with long timeouts. It prints a line when it
 * is ready. For each number of a step in its input, it compares its data, and prints another.
 */
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { ClassicLevel } from 'classic-level'
import { Replicator } from 'quorum-level'
import { archive } from 'quorum-level/archive'
import { exchange } from 'quorum-level/exchange'
import { monitor, monitorServer } from 'quorum-level/monitor'
import { serve } from 'quorum-level/serve'
import { table } from 'quorum-level/table'
import { featureNamed } from './features.ts'
import type { Setup } from './part.ts'
import { CLIENT_SECRET, NODES, SECRET, TOKEN } from './part.ts'
import { host, patience } from './tools.ts'

const setup = JSON.parse(process.argv[2]!) as Setup
const index = Number(process.argv[3])
const { addOn, logBytesMax, steps } = featureNamed(setup.feature)
const [name, port] = [`node${index}`, setup.ports[index]!]
const logger = { debug () {}, info: console.error, warn: console.error, error: console.error }

const orders = createInterface(process.stdin).on('close', () => process.exit(2))
const db = new ClassicLevel(join(setup.folder, name))
const peers = setup.ports.map(port => ({ host, port }))
const replicator = Replicator(db, { ...patience, name, host, port, peers, secret: SECRET, autopilot: { members: NODES }, logBytesMax, logger })
replicator.on('error', error => {
  console.error(error)
  if (replicator.status === 'failed') process.exit(2)
})
serve(replicator, { clients: [{ secret: CLIENT_SECRET }] })
// Only on one node, since each that has an archive or an exchange may compare all its data with the others.
const backup = addOn === 'archive' && index === 0 ? archive(replicator, join(setup.folder, 'archive')) : undefined
if (addOn === 'exchange' && index === 0) {
  const sync = exchange(replicator, { site: 'cluster', db: db.sublevel('data'), folder: join(setup.folder, 'shared'), secret: SECRET })
  await sync.listen({ host, port: setup.sparePort })
}
await replicator.listen(port, host)
const server = monitorServer(replicator, monitor(replicator, { adminToken: TOKEN, archive: backup }))
await once(server.listen(setup.monitorPorts[index], host), 'listening')
await replicator.ready()
await fillCache()
orders.on('line', step => {
  const scene = { ...setup, owner: replicator, db, monitor: `${host}:${setup.monitorPorts[index]}` }
  // A difference ends the process.
  void steps(setup.shape)[Number(step)]!.compare(scene).then(() => { console.log('equal') })
})
console.log('ready')

/** Each step runs beside a full read cache. Absent keys and empty spans fill it without changing the data. */
async function fillCache (): Promise<void> {
  // This table sorts after the data. Before them, each query would pass the million keys that a step has deleted.
  const absent = table(replicator, 'zz-absent', { key: ['id'] })
  for (let i = 0; ; i++) {
    const { bytes, bytesMax } = replicator.stats().cache!
    if (bytes > 0.99 * bytesMax) return
    // A nearly full cache admits a key or a span at its second read.
    const keys = Array.from({ length: 200 }, (_, j) => `absent ${i >> 1} ${j} `.padEnd(1000))
    await db.getMany(keys)
    await Promise.all(keys.map(key => absent.find('primary', { eq: [key] })))
  }
}
