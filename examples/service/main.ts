/**
 * One of three processes of a small service: `docs/service.md` says how to run it. Each takes requests, and any one of them may die.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { hostname } from 'node:os'
import { ClassicLevel } from 'classic-level'
import { Replicator } from 'quorum-level'
import { archive } from 'quorum-level/archive'
import { monitor } from 'quorum-level/monitor'
import { answer } from './answer.ts'
import { reportRegularly } from './report.ts'
import { Shop } from './shop.ts'

const {
  NAME = hostname(),
  /** All nodes, this one included: `db1:3000,db2:3000,db3:3000`. */
  NODES = 'localhost:3000',
  /** Where the others reach this one. */
  HOST = 'localhost',
  PORT = '3000',
  HTTP_PORT = '8080',
  /** Where the monitors of all nodes are. */
  MONITORS = NODES.replaceAll(/([^:,]+):\d+/g, `http://$1:${HTTP_PORT}/monitor`),
  DATA = './data',
  /** What all nodes share; without, whoever reaches them can join. */
  SECRET = '',
  /** A folder that all nodes reach; without, there is no backup. */
  BACKUP = '',
  REPORT_EVERY_MS = String(24 * 60 * 60_000)
} = process.env

const peers = NODES.split(',').map(node => {
  const [host = '', port = ''] = node.split(':')
  return { host, port: Number(port) }
})
const db = new ClassicLevel(DATA)
const replicator = Replicator(db, {
  name: NAME,
  host: HOST,
  port: Number(PORT),
  peers,
  // One other node has every write that a user was told of.
  ...peers.length > 1 ? { minConsensus: 1 } : {},
  ...SECRET === '' ? {} : { secret: SECRET },
  logger: { ...console, debug () {} }
})
await replicator.listen(Number(PORT))

const backup = BACKUP === '' ? undefined : archive(replicator, BACKUP)
const show = monitor(replicator, {
  path: '/monitor',
  others: MONITORS.split(','),
  archive: backup
})
const shop = new Shop(replicator)
const server = createServer((request, response) => { show(request, response, () => { void answer(shop, request, response) }) })
server.listen(Number(HTTP_PORT))
await once(server, 'listening')

const ending = new AbortController()
const reports = reportRegularly(shop, NAME, Number(REPORT_EVERY_MS), ending.signal)

for (const signal of ['SIGTERM', 'SIGINT'] as const) {
  process.once(signal, async () => {
    // Those that are being answered get their answers; what is live goes on elsewhere.
    server.close()
    ending.abort()
    await reports
    // This stores the last writes in the backup, too.
    await db.close()
    server.closeAllConnections()
    // It rejects if that has failed, which the archive has logged.
    await backup?.close().catch(() => { process.exitCode = 1 })
  })
}
