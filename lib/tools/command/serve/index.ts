/** `quorum-level serve`: a member that serves clients, with autopilot, the monitor and an optional archive. */
import { existsSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import type { Server } from 'node:http'
import { join } from 'node:path'
import { Replicator } from '../../../../index.ts'
import type { ArchiveOptions, Folder } from '../../../add-ons/archive/index.ts'
import { archive } from '../../../add-ons/archive/index.ts'
import { monitor } from '../../../add-ons/monitor/index.ts'
import type { ClientAccess } from '../../../add-ons/serve/index.ts'
import { serve as serveClients } from '../../../add-ons/serve/index.ts'
import { closedError } from '../../../base/errors.ts'
import { isFullDisk } from '../../../base/shortage.ts'
import { onAbort } from '../../../base/wait.ts'
import { readOptions } from '../../../config/read-options.ts'
import { readAge } from '../archive.ts'
import { command, interruption, UsageError } from '../command.ts'
import { directoryOf } from '../database-directory.ts'
import { checkedFolderOf, environmentHelp, keyOf } from '../folder.ts'
import { prepareDatabase } from '../open-database.ts'
import type { Output } from '../output.ts'
import { ClientList, createSecretFile, SECRET_FILE } from './clients.ts'
import { loggerOf } from './logger.ts'
import { hostAndPort, listenForHttp, monitorsOfPeers } from './monitor-server.ts'
import type { Flags, NodeSettings } from './options.ts'
import { options, readSettings } from './options.ts'
import { adminToken, memberSecrets } from './secrets.ts'

interface Plan extends NodeSettings {
  readonly directory: string
  readonly secret: readonly Buffer[]
  readonly token: string | undefined
  readonly list: ClientList
  /** Null at the first start of a node that makes the clients' secret itself. */
  readonly clients: readonly ClientAccess[] | null
  /** Where it keeps that secret; null if secrets were given. */
  readonly secretFile: string | null
  readonly backup: { readonly folder: Folder, readonly options: ArchiveOptions } | null
  readonly createDatabase: Awaited<ReturnType<typeof prepareDatabase>>
}

export const serve = command({
  summary: 'Runs a node that holds the data and serves clients, until it is stopped.',
  notes: `A PEER is HOST:PORT, dns:NAME:PORT for all addresses of a name, or srv:NAME. This node may be among them.
Without peers, it serves the processes of this machine, and keeps a secret for them in DIR.
In place of --clients-file, QUORUM_LEVEL_CLIENT_SECRET may hold one secret, and QUORUM_LEVEL_CLIENTS such lines.

${environmentHelp}`,
  words: 'DIR [PEER…]',
  options,
  examples: [
    ['serve ./data', 'one database for the processes of this machine'],
    ['serve ./data db1:3000 db2:3000 db3:3000 --secret-file secret --clients-file clients', 'on three machines'],
    ['serve /data/db dns:db.default.svc.cluster.local:3000', 'in a StatefulSet, with the secrets in the environment']
  ],
  async run ([directory = '', ...peers], flags, output) {
    // Before the first await: as process 1 of a container, Node.js ignores a signal that has no listener.
    const stop = interruption()
    // Node.js forgets that nohup has the process ignore this.
    if (process.stdout.isTTY !== true && process.stdin.isTTY !== true) process.on('SIGHUP', () => {})
    const plan = await planOf(directory, peers, flags)
    await mkdir(plan.directory, { recursive: true, mode: 0o700 })
    if (!stop.aborted) await runNode(plan, output, stop)
    return true
  }
})

/** Reads and checks everything, and changes nothing. */
async function planOf (text: string, peers: readonly string[], flags: Flags): Promise<Plan> {
  if (/^((dns|srv):[^/\\]+|[^/\\]+:\d+)$/.test(text)) {
    throw new UsageError(`The directory comes first, then the peers. If '${text}' is a directory, call it ./${text}`)
  }
  const directory = directoryOf(text)
  const settings = readSettings(peers, flags)
  const [secret, token] = [await memberSecrets(flags, settings.isAlone), await adminToken(flags)]
  readOptions({ ...settings.replicator, secret })
  const reserved = token === undefined ? secret : [...secret, Buffer.from(token)]
  const given = new ClientList(flags['clients-file'], reserved)
  if (!given.isGiven && !settings.isAlone) {
    throw new UsageError("Give the clients' secrets with --clients-file FILE, or one in QUORUM_LEVEL_CLIENT_SECRET")
  }
  const secretFile = given.isGiven ? null : join(directory, SECRET_FILE)
  const list = secretFile === null ? given : new ClientList(secretFile, reserved)
  const clients = secretFile === null || existsSync(secretFile) ? await list.read() : null
  if (flags.keep !== undefined && flags.archive === undefined) throw new UsageError('--keep needs --archive')
  const keepMs = flags.keep === undefined ? undefined : readAge(flags.keep)
  const backup = flags.archive === undefined
    ? null
    : { options: { key: keyOf(), keepMs }, folder: await checkedFolderOf(flags.archive) }
  const createDatabase = await prepareDatabase(directory, backup?.folder, true)
  return { ...settings, directory, secret, token, list, clients, secretFile, backup, createDatabase }
}

/** Resolves after a graceful shutdown. Rejects if the node fails for good, so that its supervisor starts it again. */
async function runNode (plan: Plan, output: Output, stop: AbortSignal): Promise<void> {
  const logger = loggerOf(output)
  const db = plan.createDatabase()
  const replicator = Replicator(db, { ...plan.replicator, secret: plan.secret, logger })
  const backup = plan.backup === null
    ? undefined
    : archive(replicator, plan.backup.folder, {
      ...plan.backup.options,
      onError: ({ message }) => { logger.error(`The archive: ${message}`) }
    })
  const ended = new AbortController()
  let http: Server | undefined

  /** A node whose disk is full restarts by itself. */
  async function ready (): Promise<void> {
    await replicator.ready().catch(async (error: unknown) => {
      if (!isFullDisk(error)) throw error
      await new Promise<void>(resolve => { replicator.once('ready', resolve) })
    })
  }

  async function start (): Promise<void> {
    const { endpoint, monitor: at, list, clients, secretFile } = plan
    // Before the port opens, so that no client is told that this node serves none.
    const early = clients === null ? null : serveClients(replicator, { clients })
    await replicator.listen({ ...endpoint, exclusive: true }).catch((error: NodeJS.ErrnoException) => {
      throw error.syscall === 'listen' ? new Error(`${error.message}. Choose another --port or --bind`) : error
    })
    if (at !== null) {
      const others = (): URL[] => plan.monitors.length > 0 ? [] : monitorsOfPeers(replicator.stats(), endpoint, at)
      const show = monitor(replicator, { others: plan.monitors, archive: backup, adminToken: plan.token }, { others })
      http = await listenForHttp(show, at)
      http.on('error', ({ message }) => { logger.error(`The monitor: ${message}`) })
    }
    if (early === null && secretFile !== null) await ready().then(() => createSecretFile(secretFile))
    const server = early ?? serveClients(replicator, { clients: await list.read() })
    void list.follow(clients => { server.update(clients) }, logger, ended.signal)
    await ready()
    const { name, cluster } = replicator.stats()
    const address = hostAndPort(plan.replicator.host ?? 'localhost', endpoint.port)
    const page = at === null ? null : `http://${hostAndPort(at.host ?? plan.replicator.host ?? 'localhost', at.port)}`
    // PM2 waits for this with `wait_ready`.
    if (process.connected) process.send?.('ready')
    // The node goes on, whether or not anybody reads this.
    await output.tell({ name, cluster, address, monitor: page, secretFile }, [
      `${name} serves ${plan.directory} at ${address}, in the cluster ${cluster}`,
      ...page === null ? [] : [`Its status is at ${page}`],
      ...secretFile === null ? [] : [`The clients' secret is in ${secretFile}`]
    ].join('\n')).catch(() => {})
  }

  const failure = await new Promise<Error | null>(resolve => {
    onAbort(stop, () => { resolve(null) })
    replicator.on('error', (error: Error & { code?: unknown }) => {
      if (replicator.status === 'failed' && !isFullDisk(error)) resolve(error)
      else logger.error(typeof error.code === 'string' ? `${error.message} (${error.code})` : error.message)
    })
    replicator.on('closed', () => { resolve(replicator.stats().failure ?? closedError('replicator')) })
    start().catch(resolve)
  })
  ended.abort()
  if (failure === null) logger.info('Stopping')
  // Clients move on, writes settle, and the archive stores the last of them. The probes answer until the end.
  const outcomes = [...await Promise.allSettled([db.close()]), ...await Promise.allSettled([backup?.close()])]
  http?.close().closeAllConnections()
  if (failure !== null) throw failure
  for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
}
