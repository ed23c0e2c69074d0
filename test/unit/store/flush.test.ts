import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import tape from 'tape'
import { intercept } from '../../../lib/database/intercept.ts'
import { goodDisk } from '../../../lib/tools/sim/disk-calls.ts'
import { SimDisk, SimLevel, World } from '../../../lib/tools/sim/index.ts'
import { SimProcess } from '../../../lib/tools/sim/process.ts'
import type { Store } from '../../../lib/store/store.ts'
import { DelayingGate } from '../database/delaying-gate.ts'
import { bytes } from './store-setup.ts'
import { seedsOr } from '../../support/seeds.ts'

const timeout = { timeout: 30_000 }

async function open (location: string): Promise<{ db: ClassicLevel<Uint8Array, Uint8Array>, store: Store }> {
  const db = new ClassicLevel<Uint8Array, Uint8Array>(location, { keyEncoding: 'view', valueEncoding: 'view' })
  const gate = new DelayingGate()
  const { store } = intercept(db, gate)
  gate.store = store
  await db.open()
  return { db, store }
}

/** Which keys are there if the power is cut now, and takes all that LevelDB has in its log files. */
async function afterPowerCut (location: string): Promise<string[]> {
  const copy = `${location}-cut`
  cpSync(location, copy, { recursive: true, filter: file => !file.endsWith('.log') && !file.endsWith('LOCK') })
  const db = new ClassicLevel(copy)
  try {
    return await db.keys().all()
  } finally {
    await db.close()
    rmSync(copy, { recursive: true })
  }
}

tape('what was written to classic-level before a flush needs no log file any more', timeout, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'flush-'))
  const location = join(folder, 'db')
  const { db, store } = await open(location)
  t.ok(store.flushes)
  await store.batch([{ type: 'put', key: bytes('a'), value: bytes('1') }], { sync: false })
  t.deepEqual(await afterPowerCut(location), [], 'before, it does')
  t.equal(await store.flush(), true)
  t.deepEqual(await afterPowerCut(location), ['a'])

  // Several log files, and writes that go on meanwhile.
  const large = new Uint8Array(1024 * 1024)
  const writes: Array<Promise<void>> = []
  for (let i = 10; i < 20; i++) await store.batch([{ type: 'put', key: bytes(`b${i}`), value: large }], { sync: false })
  const flush = store.flush()
  for (let i = 0; i < 10; i++) writes.push(store.batch([{ type: 'put', key: bytes(`c${i}`), value: large }], { sync: false }))
  await flush
  const kept = await afterPowerCut(location)
  t.deepEqual(kept.filter(key => !key.startsWith('c')), ['a', ...Array.from({ length: 10 }, (_, i) => `b${i + 10}`)])
  await Promise.all(writes)

  await store.batch([{ type: 'del', key: bytes('a') }], { sync: false })
  t.ok((await afterPowerCut(location)).includes('a'))
  await store.flush()
  t.notOk((await afterPowerCut(location)).includes('a'), 'a deletion is flushed, too')
  t.ok(readdirSync(location).some(file => file.endsWith('.ldb')))

  const closing = db.close()
  t.equal(await store.flush(), false, 'not when it closes')
  await closing
  rmSync(folder, { recursive: true })
})

tape('a table that classic-level cannot write', timeout, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'flush-'))
  const { db, store } = await open(join(folder, 'db'))
  await store.batch([{ type: 'put', key: bytes('a'), value: bytes('1') }], { sync: false })
  // Where its next files are to be, there is something else.
  for (let i = 1; i < 100; i++) mkdirSync(join(folder, 'db', `${String(i).padStart(6, '0')}.ldb`), { recursive: true })
  const rejects = async (promise: Promise<unknown>) => { t.match(await promise.then(String, String), /Is a directory|IO error/) }
  await rejects(store.flush())
  await rejects(store.flush())
  await rejects(store.batch([{ type: 'put', key: bytes('b'), value: bytes('1') }], { sync: true }))
  await db.close()
  rmSync(folder, { recursive: true })
})

/** Writes from several callers, one of which flushes now and then; what is missing after a power cut. */
async function lostAfterFlush (seed: number): Promise<string[]> {
  const world = new World(seed)
  const disk = new SimDisk()
  const behaviour = { ...goodDisk, fileChanges: 0.3 }
  const db = new SimLevel<Uint8Array, Uint8Array>(disk, new SimProcess(world, 'a', 1), world.random.fork(), behaviour, { keyEncoding: 'view', valueEncoding: 'view' })
  const gate = new DelayingGate()
  const { store } = intercept(db, gate)
  gate.store = store

  const written: string[] = []
  let flushed = 0
  const write = async (caller: number): Promise<void> => {
    for (let i = 0; i < 20; i++) {
      const key = `${caller} ${i}`
      await store.batch([{ type: 'put', key: bytes(key), value: bytes('v') }], { sync: false })
      written.push(key)
      if (caller > 0 || i % 5 !== 0) continue
      const { length } = written
      await store.flush()
      flushed = length
    }
  }
  let ended = false
  const all = db.open().then(() => Promise.all([0, 1, 2].map(write))).then(() => { ended = true })
  await world.run(() => ended, world.random.below(60))
  disk.cutPower(0)
  const missing = written.slice(0, flushed).filter(key => disk.get(key) === undefined)
  await world.run(() => ended, world.now + 10_000)
  await all
  return missing
}

tape('what was written before a flush survives a power cut after it, whatever else is written', timeout, async (t) => {
  const lost: string[] = []
  for (const seed of seedsOr(0, 499)) {
    const missing = await lostAfterFlush(seed)
    if (missing.length > 0) lost.push(`seed ${seed}: ${missing.join()}`)
  }
  t.deepEqual(lost.slice(0, 3), [])
})
