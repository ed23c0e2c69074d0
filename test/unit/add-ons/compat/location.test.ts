/** RocksDB with the log in files. Installs packages at its first run. */
import { cpSync, existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { compatLevel } from '../../../../lib/add-ons/compat/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { oldStores } from '../../../support/old-stores.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'

const { RocksLevel } = await oldStores()
const timeout = 300_000

/** A store that does not tell its directory, so that only the node can notice a wrong one. */
class Unlocated extends RocksLevel {
  get location () { return Buffer.from(super.location) }
}

/** Starts a node, adds `count` keys, and closes it. Gives the number of its keys, or its error. */
async function run (directory: string, location: string | undefined, count = 0, options: object = {}): Promise<string> {
  const db = compatLevel(new (Unlocated as typeof RocksLevel)(directory), { location })
  try {
    await Replicator(db, options).on('error', () => {}).ready()
    const { length } = await db.keys().all()
    for (let i = 0; i < count; i++) await db.put(`key ${length + i}`, 'value')
    return `${length + count} keys`
  } catch (error: any) {
    return `${error.code}: ${error.message}`
  } finally {
    await db.close()
  }
}

test('the log moves into files and back, and a missing or wrong location changes nothing', { timeout }, async (t) => {
  const parent = await tempDirectory(t)
  const [own, other, fresh] = [join(parent, 'own'), join(parent, 'other'), join(parent, 'fresh')]
  const refusal = /^LEVEL_LOG_CORRUPT: .*the option 'location'/
  t.deepEqual([await run(other, other, 1), await run(own, undefined, 2)], ['1 keys', '2 keys'])
  for (const store of [own, fresh]) t.match(await run(store, other), refusal)
  t.equal(await run(own, own, 2), '4 keys')
  for (const location of [undefined, other, fresh]) t.match(await run(own, location), refusal)
  t.equal(await run(own, own, 2, { log: 'store' }), '6 keys')
  t.deepEqual([await run(other, other), await run(own, undefined, 1), await run(own, own)], ['1 keys', '7 keys', '7 keys'])
})

test('a copy does not open with the location of its original', { timeout }, async (t) => {
  const parent = await tempDirectory(t)
  const [original, copy, link] = [join(parent, 'original'), join(parent, 'copy'), join(parent, 'link')]
  await run(original, original, 1)
  cpSync(original, copy, { recursive: true })
  symlinkSync(copy, link)
  for (const [location, expected] of [[original, 'LEVEL_NOT_SUPPORTED'], [`${link}/`, 'open']]) {
    const db = compatLevel(new RocksLevel(copy), { location })
    Replicator(db).on('error', () => {})
    t.equal(await db.open().then(() => db.status, error => error.cause.code), expected)
    await db.close()
  }
  t.equal(await run(original, original), '1 keys')
})

for (const before of [0, 3]) {
  test(`a flipped bit in the write-ahead log loses no write unnoticed, in ${before === 0 ? 'a new database' : 'one whose log was moved'}`, { timeout }, async (t) => {
    const [parent, random] = [await tempDirectory(t), new Random(1)]
    const [sound, options] = [join(parent, 'sound'), { logBytesMax: 512 * 1024 }]
    if (before > 0) await run(sound, undefined, before, options)
    await run(sound, sound, 20, options)
    const name = readdirSync(sound).filter(name => name.endsWith('.log')).at(-1)!
    const bytes = readFileSync(join(sound, name))
    const outcomes = new Set<string>()
    // The steps are small at the beginning, where the records of the start are.
    for (let at = 20; at < bytes.length; at += 20 + random.below(at >> 1)) {
      const copy = join(parent, String(at))
      cpSync(sound, copy, { recursive: true })
      writeFileSync(join(copy, name), bytes.map((byte, i) => i === at ? byte ^ 1 << random.below(8) : byte))
      outcomes.add((await run(copy, copy, 0, options)).split(':')[0]!)
    }
    t.deepEqual([...outcomes].sort(), [`${before + 20} keys`, 'LEVEL_LOG_CORRUPT'])
  })
}

test('existing data are kept, nothing takes the store for a LevelDB, and a purge removes the files', { timeout }, async (t) => {
  const location = await tempDirectory(t)
  const db = compatLevel(new RocksLevel(location), { location })
  defer(t, () => db.close())
  await db.put('old', 'value')
  t.throws(() => Replicator(db, { name: 'a', autopilot: { members: 3 }, host: '127.0.0.1', port: 9000, peers: ['127.0.0.1:9001'], secret: 'the secret of the members' }), /'autopilot' needs a whole database/)
  const replicator = Replicator(db)
  await db.put('new', 'value')
  t.equal((await replicator.scrub()).complete, false)
  const erasure = await replicator.erase({ gte: 'x', lt: 'y' })
  t.deepEqual([erasure.complete, JSON.stringify(erasure).includes('is not a LevelDB')], [false, true])
  await replicator.release({ purge: true })
  t.deepEqual([await db.keys().all(), existsSync(join(location, 'quorum-level'))], [['new', 'old'], false])
})
