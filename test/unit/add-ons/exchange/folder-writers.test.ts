/** Folders whose sites have started thousands of times, so that their vectors are long. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import test from 'tape'
import type { Replica } from '../../../../lib/add-ons/exchange/delta-transport.ts'
import { DeltaCatalog } from '../../../../lib/add-ons/exchange/folder/catalog.ts'
import type { EncryptedFolder } from '../../../../lib/add-ons/exchange/folder/encrypted-folder.ts'
import { contentOf, decodeHead, encodeHead, fileNameOf } from '../../../../lib/add-ons/exchange/folder/files.ts'
import { Importer } from '../../../../lib/add-ons/exchange/folder/importer.ts'
import { HeaderPacker } from '../../../../lib/add-ons/exchange/folder/packed-vector.ts'
import type { DeliveryTimeout } from '../../../../lib/add-ons/exchange/folder/delivery-timeout.ts'
import type { Header } from '../../../../lib/add-ons/exchange/model/delta.ts'
import type { Vector } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { EMPTY } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { seal } from '../../../../lib/add-ons/folders/seal.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { SimSites } from './folder-sites.ts'

const timeout = 120_000
const NOTHING = new Uint8Array(0)

const hexOf = (number: number): string => number.toString(16).padStart(16, '0')

/** The writers from `first` on. Only the last one still writes. */
function vectorOf (first: number, writers: number, counter: number): Vector {
  return new Map(Array.from({ length: writers }, (_, i) => [hexOf(first + i), i === writers - 1 ? counter : 1]))
}

function headerOf (id: number, since: Vector, vector: Vector): Header {
  return { id: hexOf(id), name: 'test', range: [NOTHING, NOTHING], schema: 1, site: 'shop', since, vector, horizon: since }
}

test('a packed header has the same vectors, also after others have added writers', { timeout }, async (t) => {
  const packer = new HeaderPacker()
  const headers = [
    headerOf(1, EMPTY, vectorOf(1, 3, 2 ** 47)),
    headerOf(2, vectorOf(3, 2, 1), vectorOf(1, 6, 7)),
    headerOf(3, vectorOf(1, 1, 1), vectorOf(1, 2, 5)),
    headerOf(4, vectorOf(5, 1, 1), vectorOf(4, 4, 9))
  ]
  const writers = [...vectorOf(0, 9, 1).keys()]
  const factsOf = ({ since, vector, horizon, ...rest }: Header): unknown => [rest, [since, vector, horizon].map(each => [
    each.size, [...each], [...each.entries()], [...each.keys()], [...each.values()],
    writers.map(writer => [each.has(writer), each.get(writer)])
  ])]
  t.deepEqual(headers.map(header => packer.pack(header)).map(factsOf), headers.map(factsOf))
})

test('the heap of a catalog does not grow with deltas times writers', { timeout }, async (t) => {
  setFlagsFromString('--expose-gc')
  const heapBytes = (): number => {
    runInNewContext('gc()')
    return process.memoryUsage().heapUsed
  }
  const folder = { seal: async () => NOTHING, create: async () => {} } as unknown as EncryptedFolder
  const catalog = new DeltaCatalog(folder, { env: realEnvironment, cluster: '' } as Replica, {} as DeliveryTimeout)
  const before = heapBytes()
  for (let i = 1; i <= 100; i++) {
    await catalog.createHead({ header: headerOf(i, vectorOf(1, 2000, i), vectorOf(1, 2000, i + 1)), body: NOTHING })
  }
  const bytes = heapBytes() - before
  t.ok(bytes < 5e6, `${bytes} bytes`)
  t.is(catalog.view.deltas.length, 100)
})

test('an import of many deltas compares each of them only a few times', { timeout }, async (t) => {
  let comparisons = 0
  const counted = (vector: Vector): Vector => Object.assign(new Map(vector), {
    [Symbol.iterator] () {
      comparisons++
      return vector.entries()
    }
  })
  const deltas = Array.from({ length: 200 }, (_, i) => {
    const header = headerOf(i, counted(i === 0 ? EMPTY : vectorOf(1, 5, i)), counted(vectorOf(1, 5, i + 1)))
    return { ...header, header, entry: { failure: null }, isComplete: true, pieces: 0, bytes: 1 }
  })
  const catalog = { view: { deltas }, readPiece: async () => NOTHING, onRecovered () {} } as unknown as DeltaCatalog
  const replica = { receive: async () => 'applied' } as unknown as Replica
  t.deepEqual(await new Importer(catalog, replica, new AbortController().signal).run(EMPTY), vectorOf(1, 5, 200))
  t.ok(comparisons < 20 * deltas.length, `${comparisons} comparisons`)
})

test('a site that only pushes compacts sooner if the other sites have many writers', { timeout }, async (t) => {
  const sites = new SimSites()
  const { files } = sites.folder
  const site = await sites.start('a', { direction: 'push' })
  await site.put('first')
  await site.flush()
  const [first, bytes] = [...files][0] as [string, Uint8Array]
  const { header, body } = decodeHead(await contentOf(first, bytes, null))
  for (let i = 1; i <= 40; i++) {
    const other = { ...header, id: hexOf(i), site: `shop ${i}`, vector: vectorOf(1000 * i, 365, 1) }
    const name = fileNameOf(other.id, 'head')
    files.set(name, await seal(name, encodeHead({ header: other, body }), null))
  }
  for (let i = 0; i < 120 && sites.folder.namesOf('delete').length === 0; i++) {
    await site.put(`key ${i}`)
    await site.flush()
  }
  t.ok(sites.folder.namesOf('delete').length > 0, 'it has replaced some of its files')
  t.deepEqual(site.errors, [])
})
