/** The simulated network does what streams do. */
import tape from 'tape'
import type { NetworkHandler, Session } from '../../lib/net/network.ts'
import { Fabric } from '../../lib/tools/sim/fabric.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimNetwork } from '../../lib/tools/sim/network.ts'
import { SimProcess } from '../../lib/tools/sim/process.ts'
import { World } from '../../lib/tools/sim/world.ts'
import { ownVersions } from '../../lib/wire/handshake.ts'

const timeout = 30_000

/** Notes what one side hears. */
class Side implements NetworkHandler {
  readonly versions = ownVersions
  readonly heard: string[] = []
  readonly network: SimNetwork
  readonly #name: string
  session: Session | null = null

  constructor (world: World, fabric: Fabric, name: string) {
    this.#name = name
    this.network = fabric.plug(new SimProcess(world, name, 1), 16, 1000)
    this.network.start(this)
  }

  identify (): ReturnType<NetworkHandler['identify']> {
    const id = this.#name.repeat(32)
    return { id, start: 1, history: [], cluster: '', address: null, name: this.#name, observer: false }
  }

  judge (): null { return null }
  frameBytesMaxOf (): number { return Infinity }
  onSession (session: Session): void { this.session = session }
  onFrame (_: Session, body: Uint8Array): void { this.heard.push(String(body[0])) }
  onClose (): void { this.heard.push('end') }
  onRefused (): void {}
  onDrain (): void {}
  onDialledAs (): void {}
  onReconnect (): void {}
  onFail (): void {}
  onError (): void {}
  onResolve (): void {}
}

tape('what a simulated node sends last arrives, and then the end; what is cut off does when the cut is mended', { timeout }, async (t) => {
  for (const [how, end] of [['closes', (side: Side) => side.network.close()], ['ends the connection', (side: Side) => side.session?.close('LEVEL_CONNECTION_LOST')]] as const) {
    for (const cutMs of [0, 300]) {
      const world = new World(1)
      const fabric = new Fabric(world)
      const [a, b] = [new Side(world, fabric, 'a'), new Side(world, fabric, 'b')]
      a.network.dial({ host: 'b', port: 1 })
      await world.run(() => a.session !== null && b.session !== null, 1000)
      if (cutMs > 0) fabric.cut('a', 'b')
      for (const byte of [1, 2, 3]) a.session?.send(Uint8Array.of(byte))
      void end(a)
      await world.run(() => false, world.now + cutMs)
      t.deepEqual(b.heard, [])
      fabric.heal()
      await world.run(() => b.heard.includes('end'), world.now + 900)
      t.deepEqual(b.heard, ['1', '2', '3', 'end'], `${how}, with a cut of ${cutMs} ms`)
    }
  }
})

tape('a cluster forms beside an observer, with the peers that machines know by default', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'c', 'o'], replicators: { o: { role: 'observer' } } }).start()
  await cluster.until(cluster.machine('a').db.put('x', '1'))
  t.ok(await cluster.run(() => cluster.ready, 10_000))
  const { db, replicator } = cluster.machine('o')
  await cluster.until(replicator.sync())
  t.equal(await cluster.until(db.get('x')), '1')
})
