// A program of 0.7.0 that uses what that release has added: filters, bulk calls, new indexes, and the options of queues.
import type { Client } from 'quorum-level/client'
import type { MutatorTransaction } from 'quorum-level/live/client'
import type { Counts, DeadJob, FoundJob, JobState, ListOptions, Queue, WorkOptions } from 'quorum-level/queue'
import { PermanentError, queue, RetryLater } from 'quorum-level/queue'
import type { DelManyQuery, IndexDeclaration, PageQuery, PutManyOptions, Query, Schema, Stored, Table } from 'quorum-level/table'
import { table, TableError } from 'quorum-level/table'

declare const db: Client

interface Order { id: number, email: string, total: number, lines: Array<{ sku: string }>, placedAt: Date }
type Row = Stored<Order>
declare const schema: Schema<Order, Order>
const byEmail = { fields: [{ path: 'email', lower: true }], unique: true, where: { total: 0 } } as const satisfies IndexDeclaration<Row>
const orders = table(db, 'orders', { schema, key: ['id'], defaults: true, indexes: { byEmail, bySku: { fields: ['lines.sku'], each: 'lines' } } })

export const inferred = () => orders.find('bySku', { prefix: 'a', filter: row => row.lines.some(({ sku }) => sku < row.placedAt) })
export const destructured = () => orders.count('primary', { filter: ({ total }) => total.toFixed() })
export const method = () => orders.iterate('primary', { filter (row) { return row.email.length } })
export const ofPart = () => orders.delMany('primary', { filter: (row: { total: number }) => row.total === 0 })
export const absent = () => orders.find('primary', { filter: undefined })
export const declared: PageQuery<Row, ['id']> = { filter: row => row.lines.map(line => line.sku).includes('a'), scanLimit: 5 }
export const called = (query: Query<Row>, row: Row, parsed: any) => [query.filter?.(row), query.filter?.(parsed)]
export const plain = ({ filter }: Query<Row>): ((row: Row) => unknown) | undefined => filter
export const applied = (rows: Row[], { filter = () => true }: Query<Row>): Row[] => rows.filter(filter)
export const rowOf = (row: Parameters<NonNullable<Query<Row>['filter']>>[0]): string => row.placedAt
export const narrowed = (query: DelManyQuery<Row, ['id']>) =>
  orders.delMany('primary', { ...query, filter: row => row.total > 0 && query.filter?.(row) })
export const generic = <Item>(rows: Table<Item>, filter: (row: Item) => boolean) => rows.find('primary', { filter })
export const built = <Item>(wanted: Item): Query<Item> => ({ filter: row => row === wanted })
export const finderMock = (rows: Row[]): Pick<typeof orders, 'find'> => ({
  find: async (_, query) => ({ rows: rows.filter(row => query?.filter?.(row) ?? true), cursor: undefined })
})
// @ts-expect-error a row has no such field
export const wrongField = () => orders.find('primary', { filter: row => row.missing })
// @ts-expect-error a stored date is a string
export const wrongRow = () => orders.find('primary', { filter: (row: Order) => row.placedAt.getTime() })
// @ts-expect-error a filter takes a row
export const wrongCall = (query: Query<Row>) => query.filter?.('row')

export const found: Promise<Row | undefined> = orders.getBy('byEmail', 'ann@example.org', { defaults: false })
export const upserted = (order: Order): Promise<Row> => orders.upsert(order.id, () => order)
export const loaded = (rows: AsyncIterable<Order>, options: PutManyOptions<Order>): Promise<number> => orders.putMany(rows, options)
export const rowsDone = (error: unknown): number | undefined => error instanceof TableError ? error.done ?? error.position : 0

interface Mail { to: string }
const mails = queue<Mail>(db, 'mails', { rate: { max: 1, perMs: 1000 }, keepDoneMs: 1000, retrySharedCrashes: true })
const options: WorkOptions<Mail> = { onDead: (job, tx) => mails.add(job.payload, { tx, group: job.group, priority: -1 }) }
export const worker = mails.work(({ attempts }) => { throw attempts > 1 ? new PermanentError('bounced') : new RetryLater(1000) }, options)
export const delayOf = (error: Error): number | string =>
  error instanceof PermanentError ? error.name : error instanceof RetryLater ? error.delayMs : error.message
export const replaced = async (): Promise<boolean | undefined> => (await mails.add({ to: 'ann' }, { id: 'a', replace: true })).replaced
export const listed = (state: JobState, page: ListOptions): Promise<Array<DeadJob<Mail>>> => mails.list(state, page)
export const labels: Record<JobState, string> = { waiting: 'Waiting', running: 'Running', dead: 'Dead', done: 'Done' }
export const isPaused = (counts: Counts): boolean | undefined => counts.isPaused
const job: FoundJob<Mail> = { id: 'a', payload: { to: 'ann' }, attempts: 0, state: 'waiting', cursor: 'a' }
export const queueMock: Pick<Queue<Mail>, 'get' | 'list' | 'pause' | 'resume' | 'remove'> = {
  get: async () => job, list: async () => [job], async pause () {}, async resume () {}, remove: async () => true
}

export const mutatorMock: MutatorTransaction = { get: async () => 1, put () {}, del () {}, reject (reason) { throw new Error(reason) } }
export const mutatorKeys = (tx: MutatorTransaction<string>): Promise<string[]> => tx.keys().all()
