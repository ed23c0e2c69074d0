// A program of 0.6.0 that uses what the program of 0.5.0 leaves out: the ranges of a mutator's `tx`, URLs, tables and queues.
import type { Client } from 'quorum-level/client'
import { connect } from 'quorum-level/client'
import type { MutatorIterator, Mutators, MutatorTransaction } from 'quorum-level/live/client'
import type { Queue, PermanentError, WorkOptions } from 'quorum-level/queue'
import { queue } from 'quorum-level/queue'
import type {
  CountQuery, FieldsOf, IndexOptions, Page, Query, ReadOptions, Schema, Stored, Table
} from 'quorum-level/table'
import { table } from 'quorum-level/table'

type Tx = MutatorTransaction<string, number>

export const mutators = { async clear (tx) { for await (const key of tx.keys()) tx.del(key) } } satisfies Mutators
export const lines = async (tx: Tx) => (await tx.iterator({ gt: 'a' }).all()).map(([key, value]) => key.repeat(value))
export const picked = (tx: Pick<Tx, 'values'>): Promise<number[]> => tx.values().all()
export const generic = <K, V>(tx: MutatorTransaction<K, V>): MutatorIterator<V> => tx.values()
export const forwarded = (tx: Tx, ...args: Parameters<Tx['keys']>): ReturnType<Tx['keys']> => tx.keys(...args)
export const limited = (tx: Tx): Tx => ({ ...tx, keys: range => tx.keys({ ...range, limit: 10 }) })
export const widened = (tx: Tx): MutatorTransaction<string, unknown> => tx
// @ts-expect-error the keys are strings
export const wrongBound = (tx: Tx) => tx.keys({ gt: 1 })

export const plain: Client = connect(process.env.URL)
export const numbers: Client<string, number> = connect(new URL('quorum-level://db'), { valueEncoding: 'json' })
export const typed = <V>(url: string) => connect<string, V>(url, { valueEncoding: 'json' })
export const open: (url: string) => Client = connect
// @ts-expect-error a port is no URL
connect(3000)
// @ts-expect-error the URL names the peers
connect('quorum-level://db', { peers: [] })

export const wrappers: Array<typeof connect> = [
  target => connect(target as string),
  target => {
    if (typeof target === 'string') return connect(target.trim(), { readOnly: true })
    if (target === undefined) return connect(process.env.URL)
    return target instanceof URL ? connect(target.href) : connect({ ...target, readOnly: true })
  },
  target => typeof target === 'object' && 'secret' in target ? connect(target) : connect(target, { readOnly: true })
]

// A bound need not be a value that its field can hold.
interface Item { tenant: string, id: string, priority: 1 | 2 | 3, status: 'open' | 'closed', sku: string & { brand: 'sku' }, at: number }
declare const schema: Schema<Item, Item>
const items = table(plain, 'items', {
  schema,
  key: ['tenant', 'id'],
  indexes: { byPriority: ['tenant', 'priority', 'at'], bySku: ['tenant', 'sku'], byStatus: ['tenant', 'status'] }
})
export const fromPriority = (min: number) => items.find('byPriority', { eq: ['acme'], gte: min })
export const withPriority = () => items.count('byPriority', { eq: ['acme'], gt: 0 })
export const bySku = (prefix: string) => items.find('bySku', { eq: ['acme'], gte: prefix, lt: `${prefix}\uffff` })
export const beforeStatus = () => items.iterate('byStatus', { eq: ['acme'], lt: 'd' })

// A query has the program's own type of a row, which need not be the stored one.
interface Ticket { tenant: string, id: string, number: number, createdAt: Date }
type ByNumber = ['tenant', 'number']
declare const ticketSchema: Schema<Ticket, Ticket>
const tickets = table(plain, 'tickets', { schema: ticketSchema, key: ['id'], indexes: { byNumber: ['tenant', 'number'] } })
export const page = (query: Omit<Query<Ticket, ByNumber>, 'eq'>) => tickets.find('byNumber', { ...query, eq: ['acme'] })
export const upTo = (query: Omit<Query<Ticket, ByNumber>, 'gt' | 'gte'>) => tickets.find('byNumber', query)
export const whole = (query: Query<Ticket, ByNumber>) => tickets.iterate('byNumber', { ...query, reverse: true })
export const counted = (query: Readonly<CountQuery<Ticket, ByNumber>>) => tickets.count('byNumber', query)
export const ofView = (query: Query<Stored<Ticket> & { isNew: boolean }, ByNumber>) => tickets.find('byNumber', { ...query })
export const ofPart = (query: Query<Pick<Ticket, 'tenant' | 'number'>, ByNumber>) => tickets.find('byNumber', { ...query })
export const restated = (query: Query<Ticket, ByNumber>): Query<Stored<Ticket>, ByNumber> => ({ ...query })
export const named = (min: number) => tickets.find<'byNumber'>('byNumber', { eq: ['acme'], gte: min })
export const passed = (query: Parameters<typeof tickets.find<'byNumber'>>[1]) => tickets.find('byNumber', query)
export const spread = (...args: Parameters<typeof tickets.count>) => tickets.count(...args)

// Functions for any table, and mocks of some methods.
export const anyTable: Table = tickets
export const ofRows: Table<Stored<Ticket>, Ticket> = tickets
export const first = <Row>(rows: Table<Row>, query: Query<Row, any>) => rows.find('primary', { ...query, limit: 1 })
export const untyped = (rows: Table, index: string, query: Query) => rows.iterate(index, query)
export const finder = <Row, Input, Fields, Indexes, Name extends keyof Indexes & string>(
  rows: Table<Row, Input, Fields, Indexes>, index: Name, query: Query<Row, FieldsOf<Fields, Indexes, Name>>
): Promise<Page<Row, Fields>> => rows.find(index, query)
export const declared = <const Indexes extends Record<string, IndexOptions<Stored<Ticket>>>>(indexes: Indexes) =>
  table(plain, 'tickets', { schema: ticketSchema, key: ['id'], indexes })
export const tableMock: Pick<typeof tickets, 'get' | 'find' | 'count' | 'indexes'> = {
  get: async (_, options?: ReadOptions) => options?.tx === undefined ? undefined : await tickets.get('a', options),
  find: async (_, query) => ({ rows: [], cursor: query?.after ?? undefined }),
  count: async (_: string, query?: Pick<CountQuery, 'limit'>) => query?.limit ?? 0,
  indexes: async () => [{ name: 'byNumber', fields: ['number'], unique: false, each: undefined, ready: true, rows: undefined }]
}
export const search: { find (index: 'byNumber', query?: Partial<Query<Ticket, ByNumber>>): Promise<unknown> } = tickets

interface Mail { to: string }
const mails = queue<Mail>(plain, 'mails')
export const anyQueue: Queue<unknown, Mail> = mails
export const work = (options: WorkOptions<unknown>) => mails.work(() => {}, options)
export const queueMock: Pick<Queue<Mail>, 'add' | 'counts' | 'dead' | 'schedules'> = {
  add: async () => ({ id: 'a', added: true }),
  counts: async () => ({ waiting: 0, due: 0, running: 0, dead: 0, oldestDueMs: 0, isEstimate: false }),
  dead: async () => [{ id: 'a', payload: { to: 'ann' }, attempts: 1 }],
  schedules: async () => [{ name: 'a', cron: '* * * * *', timeZone: 'UTC', coalesce: false, payload: { to: 'ann' }, next: null }]
}
// A worker knows a permanent error by its name.
export const permanent: PermanentError = Object.assign(new Error('bounced'), { name: 'PermanentError' as const })
