/**
 * One of three processes of a small service: `examples/service/README.md` says how to run it.
 * Each takes requests, and any one of them may die. It starts and stops as the server of `docs/web-server.md` does.
 */
import { createServer } from 'node:http'
import { hostname } from 'node:os'
import { ClassicLevel } from 'classic-level'
import express from 'express'
import type { Express } from 'express'
import { Replicator } from 'quorum-level'
import { archive } from 'quorum-level/archive'
import { monitor } from 'quorum-level/monitor'
import { attach, httpTransport } from 'quorum-level/transport/http'
import { reportRegularly } from './report.ts'
import { routes } from './routes.ts'
import { Shop } from './shop.ts'

const {
  NAME = hostname(),
  /** All nodes, this one included: `db1:8080,db2:8080,db3:8080`. */
  NODES = 'localhost:8080',
  /** How many nodes run between deployments: one, or at least three. */
  MEMBERS = String(NODES.split(',').length),
  /** The id of the cluster, once there is one. With it, this node never founds another. */
  CLUSTER = '',
  /** Where the others reach this one. */
  HOST = 'localhost',
  /** The interface to listen on; by default, all. */
  BIND = '',
  /** For users, and for the other nodes. */
  PORT = '8080',
  /** If it differs from PORT, users do not reach the monitor. */
  MONITOR_PORT = PORT,
  /** Where the monitors of all nodes are. */
  MONITORS = NODES.replaceAll(/([^:,]+):\d+/g, `http://$1:${MONITOR_PORT}/monitor`),
  DATA = './data',
  /** What all nodes share; only a single node can do without. */
  SECRET = '',
  /** During a rotation: a secret that this node accepts from other nodes and in cookies, too. */
  SECOND_SECRET = '',
  /** Lets `quorum-level get`, `remove` and the like reach this node; without, they cannot. */
  ADMIN_TOKEN = '',
  /** A folder that all nodes reach; without, there is no backup. */
  BACKUP = '',
  /** For each client address. */
  LOGINS_PER_MINUTE = '10',
  REPORT_EVERY_MS = String(24 * 60 * 60_000)
} = process.env

const secrets: [string, ...string[]] = SECOND_SECRET === '' ? [SECRET] : [SECRET, SECOND_SECRET]
const db = new ClassicLevel(DATA)
const replicator = Replicator(db, {
  name: NAME,
  host: HOST,
  port: PORT,
  peers: NODES.split(','),
  // New nodes join, lost ones are replaced, and a majority has every write that a user was told of.
  ...MEMBERS === '1' ? {} : { autopilot: { members: Number(MEMBERS) } },
  ...CLUSTER === '' ? {} : { cluster: CLUSTER },
  ...SECRET === '' ? {} : { secret: secrets },
  transport: httpTransport(),
  logger: { ...console, debug () {} }
})
const bind = BIND === '' ? {} : { host: BIND }

const backup = BACKUP === '' ? undefined : archive(replicator, BACKUP)
const show = monitor(replicator, {
  path: '/monitor',
  others: MONITORS.split(','),
  archive: backup,
  adminToken: ADMIN_TOKEN || undefined
})
const shop = new Shop(replicator)
const closing = new AbortController()
let isStarted = false

/** As 'production', Express sends no stack traces. */
const newApp = (): Express => express().set('env', 'production').get('/readyz', (_request, response) => {
  response.sendStatus(isStarted && replicator.status === 'ready' ? 200 : 503)
})
const app = newApp()
if (MONITOR_PORT === PORT) app.use(show)
app.use(routes(shop, secrets, Number(LOGINS_PER_MINUTE), closing.signal))

// Listen before waiting for the node, which the other nodes reach through this server.
const server = createServer(app).listen({ ...bind, port: Number(PORT) })
attach(replicator, server)
const internal = MONITOR_PORT === PORT ? null : createServer(newApp().use(show))
internal?.listen({ ...bind, port: Number(MONITOR_PORT) })

async function start (): Promise<void> {
  try {
    await replicator.ready()
    await shop.users.ready()
  } catch (error) {
    if (closing.signal.aborted) return
    if ((error as { code?: string }).code === 'LEVEL_TIMEOUT') return await start()
    throw error
  }
  if (closing.signal.aborted) return
  // A shutdown ends both, and waits for them.
  void replicator.task(signal => reportRegularly(shop, NAME, Number(REPORT_EVERY_MS), signal))
  shop.welcome()
  isStarted = true
}

async function shutDown (): Promise<void> {
  if (closing.signal.aborted) return
  closing.abort()
  server.prependListener('request', (_request, response) => response.setHeader('Connection', 'close'))
  await new Promise(resolve => server.close(resolve))
  // Tasks end, writes settle, and the backup stores the last of them. Only then does the node stop.
  await db.close()
  internal?.close().closeAllConnections()
  // It rejects if the backup lacks writes, which the archive has logged.
  await backup?.close().catch(() => { process.exitCode = 1 })
}

// Before the first await: as process 1 of a container, Node.js ignores a signal that has no listener.
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => { void shutDown() })

await start()
