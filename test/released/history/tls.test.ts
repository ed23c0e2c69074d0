/** Members, clients and commands of a release and of this version, over mutual TLS. Needs the git history. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { authority } from '../../interop/certificate.ts'
import { releasedCommand, thisVersion, versionPairs } from '../../support/packages.ts'
import { runCommand } from '../../support/run-command.ts'
import { clients, secrets } from '../../support/served.ts'
import { defer, errorCode, tempDirectory } from '../../support/toolkit.ts'

const host = '127.0.0.1'
const patience = { failureTimeoutMs: 30_000, readTimeoutMs: 60_000, writeTimeoutMs: 60_000 }

for (const [caller, callee] of versionPairs()) {
  test(`a member, a client and a command of ${caller.name} reach a node of ${callee.name} over TLS`, { timeout: 120_000 }, async (t) => {
    const [one, other, directory, root] = [await caller.load(), await callee.load(), await tempDirectory(t), authority()]
    const pem = { ...root.issue('node', { names: [host] }), ca: root.cert }
    const files = { cert: join(directory, 'cert'), key: join(directory, 'key'), ca: join(directory, 'ca') }
    for (const name of ['cert', 'key', 'ca'] as const) writeFileSync(files[name], pem[name])
    const tls = { certFile: files.cert, keyFile: files.key, caFile: files.ca, requestCert: true }
    const ports = await freePorts(2)
    const peers = ports.map(port => `${host}:${port}`)
    const [member, node] = await Promise.all([one, other].map(async ({ Replicator }, i) => {
      const replicator = Replicator(new MemoryLevel(), { ...patience, host, port: ports[i]!, peers, secret: secrets.members, tls })
      defer(t, () => replicator.db.close())
      await replicator.listen(ports[i]!, host)
      await replicator.ready()
      return replicator
    }))
    other.serve(node!, { clients })
    await member!.db.put('key', 'value')

    const read = async (scheme: string, parameters: Record<string, string> = {}) => {
      const query = Object.entries({ ...parameters, timeoutMs: 60_000 }).map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
      const db = one.connect(`${scheme}://:${encodeURIComponent(secrets.all)}@${peers[1]}?${query.join('&')}`, { failureTimeoutMs: 30_000 })
      return await db.get('key').finally(() => db.close())
    }
    t.equal(await read('quorum-levels', files), 'value', 'a client reads what the member has written')
    t.equal(await errorCode(read('quorum-levels', { ca: files.ca })), 'LEVEL_TLS', 'one without a certificate is refused')
    t.equal(await errorCode(read('quorum-level')), 'LEVEL_TLS', 'and so is one in plain text')

    const server = other.monitorServer(node!, other.monitor(node!)).listen(0, host)
    defer(t, () => { server.close().closeAllConnections() })
    await once(server, 'listening')
    const run = caller === thisVersion ? runCommand : await releasedCommand(caller.name)
    const flags = Object.entries(files).flatMap(([name, path]) => [`--tls-${name}`, path])
    const { stdout, stderr } = await run(['status', `https://${host}:${(server.address() as AddressInfo).port}`, '--json', ...flags])
    t.ok(stdout.includes(node!.stats().cluster), `the command reads the monitor ${stderr}`)
  })
}
