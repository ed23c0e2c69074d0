import test from 'tape'
import { table } from '../../lib/add-ons/table/index.ts'
import { restoreRows } from '../../lib/add-ons/table/restore-rows.ts'
import { TableSteps } from '../../lib/add-ons/table/steps.ts'
import { storedTable, TemporaryStorage } from '../../lib/add-ons/table/stored-table.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { simulatedTrio } from '../support/simulated-trio.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'
import { scaled } from '../support/tier.ts'
import { seededStore } from './harness/seeded-store.ts'

const ROWS = 60

test('a restore beside a writer, on a node that dies, gives no unique value twice and loses no write', { timeout: 120_000 }, async (t) => {
  const seen = { cut: 0, refused: 0 }
  for (const seed of seedsOr(0, Math.max(3, scaled(8)) - 1)) {
    const { cluster, a, b, c, until, pass } = await simulatedTrio({ seed, disk: seededStore(seed) })
    const random = cluster.world.random.fork()
    const slots = table(a.replicator, 'slots', { key: ['id'], indexes: { byStart: { fields: ['start'], unique: true } } })
    await until(slots.ready())
    const stored = storedTable('!slots!', await until(a.db.get('!slots.table!definitions')), undefined)
    const rows = Array.from({ length: ROWS }, (_, id) => ({ key: slots.keyOf(id), text: JSON.stringify({ id, start: id }), ttlMs: undefined }))
    let restored = 0
    async function restore ({ replicator }: SimMachine): Promise<void> {
      const storage = new TemporaryStorage(replicator, stored)
      const steps = new TableSteps(storage, undefined)
      await storage.open()
      for (restored = 0; restored < ROWS;) {
        const step = await steps.run((tx, limit) => restoreRows(storage, tx, rows.slice(restored, restored + limit), { overwrite: false, dryRun: false }))
        restored += step.done
        seen.refused += step.refusals.length
      }
    }
    const written: any[] = []
    async function write (): Promise<void> {
      for (let i = 0; i < 20; i++) {
        await slots.insert({ id: random.below(2 * ROWS), start: random.below(ROWS), isNew: true }).then(row => written.push(row), error => {
          if (error.code !== 'LEVEL_CONDITION_FAILED') throw error
        })
      }
    }
    const faults = async () => {
      const { missing, stale, duplicates } = await until(slots.check({ repair: false }))
      return [missing, stale, duplicates]
    }

    const writing = write()
    void restore(b)
    await pass(10 + random.below(150))
    b.kill()
    if (restored < ROWS) seen.cut++
    t.deepEqual(await faults(), [0, 0, []], `seed ${seed}, after the kill`)
    await until(Promise.all([restore(c), writing]))
    t.deepEqual(await faults(), [0, 0, []])
    t.deepEqual(await until(slots.getMany(written.map(({ id }) => id))), written)
    const all = (await until(slots.find('primary', { limit: 1000 }))).rows
    t.ok(rows.every((_, i) => all.some(({ id, start }) => id === i || start === i)), 'each row is back, unless its key or value is taken')
  }
  if (hasDefaultSeeds) t.ok(seen.cut > 0 && seen.refused > 0, JSON.stringify(seen))
})
