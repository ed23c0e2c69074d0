/** Tables: bulk changes, filters, lists, builds and checks; and `sql` and `rows`. */
import assert from 'node:assert/strict'
import { table } from 'quorum-level/table'
import type { Model, Shape } from '../model.ts'
import { all, keyOf, numberOf, sizeOf, Tally, valueOf } from '../model.ts'
import type { Feature, Scene, Step } from '../part.ts'
import { command, linesOf } from '../tools.ts'

interface Row { id: string, kind: number, text: string }

const KINDS = 4
const LISTED_MAX = 100_000

async function open ({ owner }: Scene, hasIndex = false) {
  const rows = table(owner, 'rows', { key: ['id'], indexes: (hasIndex ? { byKind: ['kind'] } : {}) as { byKind: ['kind'] } })
  await rows.ready()
  return rows
}

function hasRows (model: Model, hasIndex = false): Step['compare'] {
  return async scene => {
    const tally = new Tally(scene.shape, model)
    for await (const { id, kind, text } of (await open(scene, hasIndex)).iterate(hasIndex ? 'byKind' : 'primary', {})) {
      assert.equal(kind, numberOf(id) % KINDS)
      tally.add(id, text)
    }
    tally.end()
  }
}

const rowOf = (shape: Shape, i: number): Row => ({ id: keyOf(i), kind: i % KINDS, text: valueOf(shape, i, 1) })

function * rowsOf (shape: Shape): Generator<Row> {
  for (let i = 0; i < shape.count; i++) yield rowOf(shape, i)
}

/** Reads each list three times, so that its entries become spans. With tiny rows, they are more than the cache holds. */
async function readLists (scene: Scene): Promise<void> {
  const rows = await open(scene, true)
  const count = Math.min(scene.shape.count, LISTED_MAX)
  const limit = scene.shape.name === 'tiny' ? 500 : 4
  for (let from = 0; from + limit <= count; from += Math.max(limit, Math.floor(count / 200))) {
    const range = { gte: keyOf(from), lte: keyOf(from + limit - 1) }
    for (let i = 0; i < 3; i++) {
      assert.equal(await rows.count('primary', range), limit)
      assert.equal((await rows.find('primary', { ...range, limit, reverse: i === 1 })).rows.length, limit)
    }
  }
  for (let i = 0; i < 3 * KINDS; i++) {
    const { rows: page } = await rows.find('byKind', { eq: [i % KINDS], limit })
    assert.deepEqual(page.map(({ id }) => id), Array.from({ length: limit }, (_, j) => keyOf(KINDS * j + i % KINDS)))
  }
}

/** A share of the rows to update: of 200,000 tiny ones, or of more large ones than the heap holds. */
function limitOf ({ name, count }: Shape, share: number): number {
  return Math.ceil(share * Math.min(count, name === 'tiny' ? 200_000 : 700))
}

/** The first rows of the index have version 2. */
function updatedBy (shape: Shape, share: number): Model {
  return i => i % KINDS * shape.count / KINDS + Math.floor(i / KINDS) < limitOf(shape, share) ? 2 : 1
}

/** Rows can move within this range, so the call holds their keys. */
async function update (scene: Scene, share: number): Promise<number> {
  const { shape } = scene
  const rows = await open(scene, true)
  return await rows.updateMany('byKind', { limit: limitOf(shape, share) }, row => { row.text = valueOf(shape, numberOf(row.id), 2) })
}

export const tables: Feature = {
  steps (shape) {
    const updated = updatedBy(shape, 1)
    const kept: Model = i => i % KINDS === 0 ? null : updated(i)
    return [{
      name: 'putMany',
      run: async scene => await (await open(scene)).putMany(rowsOf(shape)),
      compare: hasRows(all)
    }, {
      name: 'a build and filters',
      async run (scene) {
        const rows = await open(scene, true)
        const id = keyOf(Math.min(shape.count, 10_000) - 1)
        assert.deepEqual((await rows.find('primary', { filter: row => row.id === id, limit: 20 })).rows.map(row => row.id), [id])
        assert.equal(await rows.count('byKind', { eq: [1], filter: ({ text }) => text !== '' }), sizeOf(shape, i => i % KINDS === 1 ? 1 : null))
      },
      compare: hasRows(all, true)
    }, {
      name: 'lists',
      run: readLists,
      async compare (scene) {
        await readLists(scene)
        await hasRows(all, true)(scene)
      }
    }, {
      name: 'a part of updateMany',
      run: scene => update(scene, 0.1),
      compare: hasRows(updatedBy(shape, 0.1), true)
    }, {
      name: 'updateMany again, after the kill',
      async run (scene) { assert.equal(await update(scene, 1), limitOf(shape, 1) - limitOf(shape, 0.1)) },
      compare: hasRows(updated, true)
    }, {
      name: 'delMany and a check',
      async run (scene) {
        await (await open(scene, true)).delMany('byKind', { eq: [0] })
        const { rows, missing, stale } = await command('tables', scene.monitor, 'rows', '--check')
        assert.deepEqual({ rows, missing, stale }, { rows: sizeOf(shape, kept), missing: 0, stale: 0 })
      },
      compare: hasRows(kept, true)
    }]
  }
}

export const sql: Feature = {
  seed: (shape, i) => ({ key: `!rows!${keyOf(i)}`, value: JSON.stringify(rowOf(shape, i)) }),
  steps: shape => [{
    name: 'sql and rows',
    async run (scene) {
      await open(scene)
      for (const words of [['sql', scene.monitor, 'select id, text from rows'], ['rows', scene.monitor, 'rows']]) {
        const tally = new Tally(shape, all)
        for await (const line of linesOf(...words, '--json')) {
          const { id, text } = JSON.parse(line) as Row
          tally.add(id, text)
        }
        tally.end()
      }
    },
    compare: hasRows(all)
  }]
}
