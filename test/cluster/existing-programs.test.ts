/** Real libraries, set up on three hosts as docs/locks.md says, keep each acknowledged write. */
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Test } from 'tape'
import type { Deployment } from '../support/standby/deployment.ts'
import { deploy } from '../support/standby/deployment.ts'
import { standbyProject, testedLibraries } from '../support/standby/project.ts'
import { defer, eventually, manual } from '../support/toolkit.ts'

const timeout = 900_000
const host = '127.0.0.1'
const WRITERS = [0, 1, 2, 3]
const project = standbyProject(testedLibraries)
const library = createRequire(join(project, 'package.json'))

/** Runs the scenario under concurrent writers. Returns the ids for which `write` has resolved with true. */
async function underLoad (deployment: Deployment, write: (id: string, writer: number) => Promise<boolean>): Promise<string[]> {
  const acknowledged: string[] = []
  const stop = new AbortController()
  const writers = WRITERS.map(async writer => {
    for (let n = 0; !stop.signal.aborted; n++) {
      if (await write(`${writer}-${n}`, writer)) acknowledged.push(`${writer}-${n}`)
      else await delay(50)
    }
  })
  await Promise.all([deployment.run(() => acknowledged.length).finally(() => { stop.abort() }), ...writers])
  return acknowledged
}

/** The body of a successful response, or null. Servers still run abandoned requests, so a short timeout overloads them. */
async function request ({ port }: Deployment, body?: string | Uint8Array<ArrayBuffer>): Promise<Buffer | null> {
  const options = body === undefined ? { signal: AbortSignal.timeout(60_000) } : { method: 'POST', body, signal: AbortSignal.timeout(15_000) }
  return await fetch(`http://${host}:${port}/notes`, options).then(async response => {
    const bytes = Buffer.from(await response.arrayBuffer())
    return response.ok ? bytes : null
  }).catch(() => null)
}

function assertAll (t: Test, ids: readonly string[], isKept: (id: string) => boolean, subject: string): void {
  t.same(['old', ...ids].filter(id => !isKept(id)), [], `the existing data and all ${ids.length} acknowledged writes are ${subject}`)
}

test("y-leveldb, in the guide's server", { timeout }, async t => {
  const [Y, { LeveldbPersistence }] = [library('yjs'), library('y-leveldb')]
  const deployment = await deploy(t, project, manual('docs/locks.md').block('server.mjs'))
  let clients = 0
  function edit (id: string): Uint8Array<ArrayBuffer> {
    const document = Object.assign(new Y.Doc(), { clientID: ++clients })
    document.getMap().set(id, `text of ${id}`)
    return Y.encodeStateAsUpdate(document)
  }
  const before = new LeveldbPersistence(deployment.directory)
  await before.storeUpdate('/notes', edit('old'))
  await before.destroy()

  const ids = await underLoad(deployment, async id => await request(deployment, edit(id)) !== null)
  // The first read of more than 500 updates merges and deletes them.
  for (const read of ['first', 'second']) {
    const document = new Y.Doc()
    Y.applyUpdate(document, await eventually(() => request(deployment)))
    assertAll(t, ids, id => document.getMap().get(id) === `text of ${id}`, `in the ${read} read`)
  }

  const after = new LeveldbPersistence(await deployment.goBack())
  const document = await after.getYDoc('/notes')
  await after.destroy()
  assertAll(t, ids, id => document.getMap().get(id) === `text of ${id}`, 'in the plain directory')
})

test("Aedes with QoS 2, in the example's broker", { timeout }, async t => {
  const deployment = await deploy(t, project, `
    import { runActive } from 'quorum-level/lock'
    import { serveMqtt } from './broker.js'
    import { replicator } from './node.mjs'
    await runActive(replicator, 'broker', (signal, term) => serveMqtt(signal, term, { port: 8080 }), { onClose: 'resolve' })
  `)
  function connect (clientId: string, port: number, keepalive = 60): any {
    const client = library('mqtt').connect({ host, port, clientId, clean: false, keepalive, connectTimeout: 3000, reconnectPeriod: 100 })
    defer(t, () => client.end(true))
    // The client reconnects and retransmits by itself.
    return client.on('error', () => {})
  }

  async function withPlainBroker (directory: string, use: (port: number) => Promise<void>): Promise<void> {
    const db = new (library('classic-level').ClassicLevel)(directory)
    const broker = await library('aedes').Aedes.createBroker({ persistence: library('aedes-persistence-level')(db) })
    const server = createServer(broker.handle).listen(0, host)
    await once(server, 'listening')
    await use((server.address() as AddressInfo).port).finally(async () => {
      await new Promise(resolve => broker.close(resolve))
      server.close()
      await db.close()
    })
  }

  async function receiveAll (clientId: string, port: number): Promise<Set<string>> {
    const received = new Set<string>()
    // The event 'message' waits for a later PUBREL, and Aedes sends those in any order, also on a plain LevelDB.
    connect(clientId, port).on('packetreceive', ({ cmd, payload }: { cmd: string, payload?: Buffer }) => {
      if (cmd === 'publish') received.add(String(payload))
    })
    while (!received.has('last')) {
      const { size } = received
      await eventually(() => received.size > size)
    }
    return received
  }

  await withPlainBroker(deployment.directory, async port => {
    for (const subscriber of ['subscriber', 'late-subscriber'].map(id => connect(id, port))) {
      await subscriber.subscribeAsync('readings', { qos: 2 })
      await subscriber.endAsync()
    }
    const publisher = connect('publisher', port)
    await publisher.publishAsync('readings', 'old', { qos: 2 })
    await publisher.endAsync()
  })

  const publishers = WRITERS.map(writer => connect(`publisher-${writer}`, deployment.port, 3))
  const ids = await underLoad(deployment, (id, writer) => publishers[writer].publishAsync('readings', id, { qos: 2 }).then(() => true))
  await publishers[0].publishAsync('readings', 'last', { qos: 2 })

  const received = await receiveAll('subscriber', deployment.port)
  assertAll(t, ids, id => received.has(id), 'delivered')
  const byWriter = (all: string[]): string[][] => WRITERS.map(writer => all.filter(id => id.startsWith(`${writer}-`)))
  t.ok(isDeepStrictEqual(byWriter([...received]), byWriter(ids)), "each publisher's messages arrive in order")

  await withPlainBroker(await deployment.goBack(), async port => {
    const late = await receiveAll('late-subscriber', port)
    assertAll(t, ids, id => late.has(id), 'delivered from the plain directory')
  })
})
