import test from 'tape'
import { z } from 'zod'
import { startTableApi } from '../../../support/table-api.ts'
import { timeout } from './support.ts'

function pageSchema (kinds: number) {
  const blocks: any[] = Array.from({ length: kinds }, (_, kind) => z.object({
    kind: z.literal(kind),
    text: z.string().optional(),
    get children () { return z.array(z.union(blocks)).optional() }
  }))
  return z.object({ id: z.int(), a: z.object({ b: z.object({ c: z.int() }) }).optional(), body: z.array(z.union(blocks)) })
}

test('a recursive schema is described to the depth that fits, and the tools take what lies below', { timeout }, async (t) => {
  const { create, write } = await startTableApi(t)
  for (const kinds of [6, 12, 40]) {
    const table = `pages${kinds}`
    const pages = await create(table, { schema: pageSchema(kinds) }, [])
    const put = (row: object) => write({ type: 'put', table, row: { id: 1, body: [], ...row } })
    const nested = (depth: number, leaves: object[]): object[] =>
      depth === 0 ? leaves : [{ kind: kinds - 1 - (20 - depth) % kinds, children: nested(depth - 1, leaves) }]
    const wide = [{ kind: 5, children: [{ kind: 4, children: Array(kinds === 6 ? 10_000 : 1).fill({ kind: 3, text: 'x' }) }] }]
    for (const body of [nested(20, [{ kind: 0 }]), wide]) {
      t.equal((await put({ body })).message, undefined)
      t.ok(JSON.stringify((await pages.get(1)).body) === JSON.stringify(body), 'the row is stored')
    }
    t.match((await put({ body: [{ kind: 5, text: 1 }] })).message, /body\.0\.text: It must be/)
    t.match((await put({ a: { b: { c: 'x' } } })).message, /a\.b\.c: It must be/)
  }
})
