import test from 'tape'
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../../../index.ts'
import { codes } from '../../../../lib/base/errors.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import { EVENTUAL_NAME } from '../../../../lib/net/kinds.ts'
import { Wires } from '../../../support/wires.ts'
import type { RigNode } from './stream-rig.ts'
import { Rig } from './stream-rig.ts'

const timeout = 30_000
const peers = [{ host: 'there', port: 1 }]

// Null is a node of a cluster.
for (const [dialler, acceptor, advice] of [
  ['calendar', 'contacts', /an exchange of another name\. The option 'name'/],
  ['calendar', null, /an exchange.*Is the port right/],
  [null, 'calendar', /an exchange.*Is the port right/],
  [EVENTUAL_NAME, null, /The option 'consistency' must be the same/],
  [null, EVENTUAL_NAME, /The option 'consistency' must be the same/],
  ['calendar', EVENTUAL_NAME, /consistency: 'eventual'.*Is the port right/]
] as const) {
  test(`stream: ${dialler ?? 'a cluster'} dials ${acceptor ?? 'a cluster'}, and both say what is wrong`, { timeout }, async (t) => {
    const [rig, wires] = [new Rig(), new Wires()]
    const couriers: RigNode[] = []
    const start = (host: string, name: string | null): RigNode['errors'] => {
      const options = { transport: wires.transport, peers: host === 'there' ? [] : peers }
      if (name !== null) {
        const node = rig.add(host, { ...options, name, network: realInternals.network })
        couriers.push(node)
        wires.set(host, node.courier)
        return node.errors
      }
      const errors: Error[] = []
      const db = new MemoryLevel()
      const replicator = new Replicator(db, options).on('error', error => { errors.push(error) })
      t.teardown(async () => { await db.close() })
      wires.set(host, replicator)
      return errors
    }
    const sides = [start('there', acceptor), start('here', dialler)]
    const mismatches = (): Array<Error | undefined> => sides.map(errors => errors.find(({ code }) => code === codes.exchangeMismatch))
    // The replicator lives in real time.
    for (const end = Date.now() + timeout / 2; mismatches().includes(undefined) && Date.now() < end;) await rig.pass(1)

    for (const error of mismatches()) t.match(error?.message ?? '', advice)
    t.deepEqual(couriers.flatMap(({ events }) => events.filter(event => event.startsWith('connect'))), [])
    await rig.outcome(Promise.all(couriers.map(async ({ courier }) => { await courier.close() })))
  })
}
