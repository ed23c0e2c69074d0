/** Small requests for every route, against the values of `data.ts`. None changes those values. */
import type { RouteName } from '../../../lib/add-ons/http-api/protocol.ts'
import { TOKEN_HEADER } from '../../../lib/add-ons/http-api/protocol.ts'
import { keyOf, numbers, tags } from './data.ts'

export interface RouteCase {
  /** A function makes one body for each of the `numbers`, and all are sent concurrently. */
  readonly body: object | ((i: number) => object)
  /** The permitted error codes, or `ok`, which is the default. */
  readonly outcomes?: readonly string[]
}

const [FAILED, TOO_LARGE] = ['LEVEL_CONDITION_FAILED', 'LEVEL_TOO_LARGE']
const keys = numbers.map(keyOf)
const values = { prefix: 'value/' }
const each = (body: object) => () => body
const dryRun = (...operations: object[]) => ({ dryRun: true, operations })
const rowOf = (table: string) => ({ type: 'put', table, row: { id: -1, tags } })
const restoreOf = (table: string) => ({ table, dryRun: true, entries: [{ key: 'x', value: JSON.stringify({ id: 'x', tags }) }] })

export const routeCases: Readonly<Record<RouteName, readonly RouteCase[]>> = {
  get: [{ body: i => ({ keys: [keyOf(i)], ttl: true }) }],
  scan: [{ body: i => ({ gte: keyOf(i), limit: 1 }) }, { body: { ...values, keysOnly: true, ttl: true } }],
  watch: [{ body: each(values) }],
  snapshot: [{ body: { sublevels: ['notes'] } }],
  put: [
    { body: { entries: Array(6).fill(keys).flat().map(key => ({ key, value: '', ifValue: null })) }, outcomes: [FAILED] },
    { body: i => ({ entries: [{ key: keyOf(i), value: '', ifValue: 'other' }] }), outcomes: [FAILED] },
    { body: { ifAbsent: true, entries: keys.map(key => ({ key, value: '' })) } }
  ],
  del: [{ body: i => ({ key: keyOf(i), ifValue: 'other' }), outcomes: [FAILED] }],
  clear: [{ body: { gt: keyOf(0), lt: keyOf(1) } }],
  erase: [{ body: { gt: keyOf(0), lt: keyOf(1) } }],
  tables: [{ body: each({}) }],
  row: [{ body: i => ({ table: 'notes', key: [i] }) }],
  find: [
    { body: i => ({ table: 'notes', index: 'byTag', eq: [tags[i]] }) },
    { body: { table: 'notes', contains: 'absent' } },
    { body: { table: 'spoiled', index: 'byTag' } }
  ],
  write: [
    { body: dryRun(rowOf('notes')), outcomes: [FAILED] },
    { body: dryRun(rowOf('spoiled')), outcomes: ['ok', TOO_LARGE] },
    { body: dryRun(...numbers.map(id => ({ type: 'del', table: 'notes', key: [id] }))), outcomes: ['ok', TOO_LARGE] },
    { body: i => dryRun({ type: 'put', table: 'notes', row: { id: i }, ifVersion: 'other' }), outcomes: [FAILED] },
    { body: i => dryRun({ type: 'add', queue: 'mail', id: `waiting ${i % 8}`, payload: 1 }) },
    { body: dryRun({ type: 'retry', queue: 'mail', cursor: 'dead 0', ifVersion: 'other' }), outcomes: [FAILED] }
  ],
  check: [{ body: { table: 'notes' } }, { body: { table: 'spoiled' }, outcomes: ['ok', TOO_LARGE] }],
  restore: [{ body: restoreOf('notes') }, { body: restoreOf('spoiled'), outcomes: ['ok', TOO_LARGE] }],
  queues: [{ body: {}, outcomes: ['ok', TOO_LARGE] }],
  counts: [{ body: {}, outcomes: ['ok', TOO_LARGE] }],
  job: [{ body: i => ({ queue: 'mail', id: `waiting ${i % 8}` }) }],
  jobs: ['waiting', 'dead'].map(state => ({ body: { queue: 'mail', state }, outcomes: ['ok', TOO_LARGE] })),
  schedules: [{ body: { queue: 'mail' }, outcomes: ['ok', TOO_LARGE] }],
  dead: [{ body: { queue: 'mail' }, outcomes: ['ok', TOO_LARGE] }],
  revive: [{ body: { queue: 'mail', ids: ['dead 0', 'dead 1', 'dead 2'] } }],
  discard: [{ body: { queue: 'mail', all: true }, outcomes: ['ok', TOO_LARGE] }],
  scrub: [{ body: {} }],
  // These routes read no values.
  token: [{ body: {} }],
  members: [{ body: {} }],
  locks: [{ body: {} }],
  overwritten: [{ body: {} }],
  acknowledge: [{ body: {} }],
  remove: [{ body: { member: 'nobody' }, outcomes: ['LEVEL_CHANGE_REFUSED'] }],
  recover: [{ body: { members: ['nobody'] }, outcomes: ['LEVEL_CHANGE_REFUSED'] }]
}

/** Sends a case to the monitor at `HOST:PORT`, and resolves with the outcomes that it does not permit. */
export async function sendRoute (monitor: string, token: string, route: string, { body, outcomes = ['ok'] }: RouteCase): Promise<string[]> {
  const bodies = typeof body === 'function' ? numbers.map(i => body(i)) : [body]
  const all = await Promise.all(bodies.map(async body => {
    const headers = { [TOKEN_HEADER]: token, connection: 'close' }
    const reply = await fetch(`http://${monitor}/admin/${route}`, { method: 'POST', headers, body: JSON.stringify(body) })
    let tail = ''
    for await (const chunk of reply.body as unknown as AsyncIterable<Uint8Array>) {
      tail = (tail + Buffer.from(chunk.subarray(-2000)).toString()).slice(-2000)
      if (route === 'watch' && reply.ok) return 'ok'
    }
    const { end, error } = JSON.parse(tail.trimEnd().split('\n').at(-1)!.replace(/^(?!\{"(end|error)":).*/s, '{"end":{}}'))
    return end === undefined ? `${error.code}: ${error.message}` : 'ok'
  }))
  return [...new Set(all)].filter(outcome => !outcomes.includes(outcome.split(':')[0]!))
}
