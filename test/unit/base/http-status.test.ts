import { readdirSync, readFileSync } from 'node:fs'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { z } from 'zod'
import { httpStatusOf, Replicator, ReplicatorError } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { codes } from '../../../lib/base/errors.ts'
import { apiStatusOf } from '../../../lib/base/http-status.ts'
import { defer } from '../../support/toolkit.ts'

const timeout = 30_000
const reference = readdirSync('docs/reference').map(name => readFileSync(`docs/reference/${name}`, 'utf8')).join('\n')
/** No call rejects with `LEVEL_NOT_FOUND`: only the programs under `run` see it, from their older Level. */
const documented = new Set(reference.match(/\bLEVEL_[A-Z_]+[A-Z]\b/g)).difference(new Set(['LEVEL_NOT_FOUND']))
const allCodes = [...documented.union(new Set(Object.values(codes)))]

const statusOf = (call: Promise<unknown>): Promise<unknown> => call.then(() => 'resolved', httpStatusOf)

test('each code of the reference has a status', { timeout }, async t => {
  t.ok(documented.size > 50, 'the reference has codes')
  t.deepEqual(allCodes.filter(code => ![400, 409, 413, 429, 500, 503].includes(httpStatusOf({ code }) ?? 0)), [])
})

test('a write whose outcome is unknown is never a 4xx', { timeout }, async t => {
  t.deepEqual(allCodes.filter(code => (httpStatusOf({ code, outcome: 'unknown' }) ?? 0) < 500), [])
  t.equal(httpStatusOf(new ReplicatorError(codes.queueFull, 'Full', { outcome: 'aborted' })), 429)
})

test('an error that is not ours has no status', { timeout }, async t => {
  const foreign = ['ENOENT', 'LEVEL_UP', 'constructor', 404, [codes.timeout]].map(code => Object.assign(new Error('Other'), { code }))
  for (const error of [...foreign, new TypeError('Other'), { outcome: 'unknown' }, codes.timeout, null, undefined]) {
    t.equal(httpStatusOf(error), undefined)
  }
})

test('the HTTP API keeps its statuses', { timeout }, async t => {
  const expected = {
    400: ['CHANGE_REFUSED', 'HOOK_ERROR', 'INVALID_CURSOR', 'INVALID_JOB', 'INVALID_ROW', 'NOT_SUPPORTED', 'RESERVED_KEY', 'TABLE_MISMATCH'],
    401: ['UNAUTHORIZED'],
    409: ['CONDITION_FAILED', 'KEY_REUSED'],
    413: ['TOO_LARGE'],
    429: ['QUEUE_FULL']
  }
  const names = allCodes.filter(code => apiStatusOf(code) !== undefined).map(code => code.slice('LEVEL_'.length)).sort()
  t.deepEqual({ ...Object.groupBy(names, name => String(apiStatusOf(`LEVEL_${name}`))) }, expected)
})

test("a caller's mistake is a 4xx, the application's a 500, and an outage a 503", { timeout }, async t => {
  const secret = 'the secret of the clients'
  const replicator = Replicator(new MemoryLevel(), { secret: 'the secret of the members' })
  defer(t, () => replicator.db.close())
  serve(replicator, { clients: [{ secret }, { secret: `${secret} that read`, readOnly: true }] })
  const client = connect({ secret, transport: () => replicator.createServer() })
  const reader = connect({ secret: `${secret} that read`, transport: () => replicator.createServer() })
  defer(t, () => Promise.all([client.close(), reader.close()]))
  const schema = z.object({ id: z.string(), name: z.string() })

  for (const [name, db] of [['node', replicator], ['client', client]] as const) {
    const users = table(db, name, { schema, key: ['id'] })
    users.rows.hooks.prewrite.add((operation: any) => {
      if (operation.value?.name === 'thrown') throw new Error('A bug in the hook')
      if (operation.value?.name === 'spoiled') operation.value.name = 7
    })
    await users.insert({ id: 'a', name: 'Ann' })
    async function readyAfter (stored: object, field: z.ZodType): Promise<void> {
      const name = crypto.randomUUID()
      await table(db, name, { key: ['id'] }).put({ id: 'a', ...stored })
      await table(db, name, { schema: z.object({ id: z.string(), field }), key: ['id'], indexes: { by: ['field'] } } as any).ready()
    }
    const calls: Array<[string, number, () => Promise<unknown>]> = [
      ['an invalid row', 400, () => users.insert({ id: 'b' } as any)],
      ['a key of the wrong type', 400, () => users.get(7 as any)],
      ['no key', 400, () => db.put(null as any, '')],
      ['a damaged cursor', 400, () => users.find('primary', { after: 'damaged' })],
      ['a key that is taken', 409, () => users.insert({ id: 'a', name: 'Ann' })],
      ['a long key', 413, () => db.put('k'.repeat(1_000_000), '')],
      ['a mismatched table', 500, () => table(db, name, { key: ['name'] }).ready()],
      ['a stored row without an indexed default', 500, () => readyAfter({}, z.string().default('open'))],
      ['a stored time in another form', 500, () => readyAfter({ field: '2026-01-01T09:00:00Z' }, z.iso.datetime())],
      ['a hook that throws', 500, () => users.put({ id: 'b', name: 'thrown' })],
      ['a hook that spoils a valid row', 500, () => users.put({ id: 'b', name: 'spoiled' })],
      ['the same among many rows', 500, () => users.putMany([{ id: 'b', name: 'spoiled' }])]
    ]
    for (const [what, status, call] of calls) t.equal(await statusOf(call()), status, `${name}: ${what}`)
  }
  t.equal(await statusOf(reader.put('key', 'value')), 500, "the application's own credentials")
  await replicator.db.close()
  t.deepEqual([await statusOf(replicator.put('key', 'value')), await statusOf(replicator.db.get('key'))], [503, 503])
})
