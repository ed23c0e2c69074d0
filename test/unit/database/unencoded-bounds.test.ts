import { once } from 'node:events'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import type { Term } from '../../../lib/add-ons/lock/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import { secrets, servedCluster } from '../../support/served.ts'
import { defer, tempDirectory } from '../../support/toolkit.ts'

// JSON encodes the bound `undefined` as `undefined`. A plain classic-level gives the right answers.

const keys = ['', '"a"', '"b"', '"c"', '{}']
const ranges = [
  { lt: undefined }, { lte: undefined }, { gt: undefined }, { gte: undefined }, { gte: 'b', lt: undefined },
  { gt: undefined, lte: 'b' }, { lt: 'b', lte: undefined }, { lt: undefined, lte: 'b' }, { lt: undefined, reverse: true, limit: 1 }
]

type Clear = (options: object) => Promise<unknown>

async function keysLeft (db: any, range: object, clear: Clear = options => db.clear(options)): Promise<string[]> {
  await db.batch(keys.map(key => ({ type: 'put', key, value: 'v' })))
  await clear({ ...range, keyEncoding: 'json' })
  const left = await db.keys().all()
  await db.clear()
  return left
}

test('clear() with a bound that is encoded as undefined deletes what classic-level does', { timeout: 60_000 }, async (t) => {
  const plain = new ClassicLevel(await tempDirectory(t))
  defer(t, () => plain.close())
  const cluster = await servedCluster(t, { store: 'disk' })
  const { db, replicator } = cluster.a
  const client = cluster.client()
  const tenant = cluster.client({ secret: secrets.sublevel })
  const term = await new Promise<Term>((resolve, reject) => {
    runActive(replicator, 'clear', async (signal, term) => {
      resolve(term)
      await once(signal, 'abort')
    }, { onClose: 'resolve' }).catch(reject)
  })
  const store = new ClassicLevel(await tempDirectory(t))
  defer(t, () => store.close())
  const part = store.sublevel('part')
  const ofPart = Replicator(part)
  defer(t, () => ofPart.close())

  const roots: Record<string, [db: any, owner?: any]> = {
    node: [db],
    client: [client],
    'confined client': [tenant],
    fenced: [term.open()],
    "node's transaction": [db, replicator],
    "client's transaction": [client, client]
  }
  for (const [name, [root, owner]] of Object.entries(roots)) {
    for (const [level, model] of [[root, plain], [root.sublevel('sub'), plain.sublevel('sub')]]) {
      const clear: Clear | undefined = owner && (options => owner.transaction((tx: any) => tx.clear({ ...options, db: level })))
      const [actual, expected]: string[][][] = [[], []]
      for (const range of ranges) {
        actual!.push(await keysLeft(level, range, clear))
        expected!.push(await keysLeft(model, range))
      }
      t.deepEqual(actual, expected, level === root ? name : `${name}, in a sublevel`)
    }
    t.deepEqual(await keysLeft(root, { gt: 'b', gte: undefined }), ['', '"a"', '"b"'], `${name}: gte does not widen the range`)
  }
  for (const range of ranges) {
    const [left, expected] = [await keysLeft(part, range), await keysLeft(plain.sublevel('part'), range)]
    t.deepEqual(expected.filter(key => !left.includes(key)), [], 'a wrapped sublevel deletes no more')
  }
})
