/** Publishes the calls of tables. See "Tracing" in `docs/reference/stats.md`. */
import { CallChannel, CallMeter } from '../../base/tracing.ts'
import { PRIMARY } from './definitions.ts'
import type { TableStorage } from './storage.ts'

interface Rule {
  /** Whether the first argument names an index. */
  readonly hasIndex?: true
  /** The number of rows that a call with this result has returned, counted or written. */
  readonly rowsOf: (result: any) => number
}

const one = (): number => 1
const none = (): number => 0

const rules = {
  get: { rowsOf: one },
  getMany: { rowsOf: (rows: unknown[]) => rows.filter(row => row !== undefined).length },
  getBy: { rowsOf: one, hasIndex: true },
  find: { rowsOf: ({ rows }: { rows: unknown[] }) => rows.length, hasIndex: true },
  count: { rowsOf: Number, hasIndex: true },
  insert: { rowsOf: one },
  put: { rowsOf: one },
  update: { rowsOf: one },
  upsert: { rowsOf: one },
  del: { rowsOf: Number },
  putMany: { rowsOf: Number },
  updateMany: { rowsOf: Number, hasIndex: true },
  delMany: { rowsOf: Number, hasIndex: true },
  ready: { rowsOf: none },
  indexes: { rowsOf: none },
  check: { rowsOf: none },
  drop: { rowsOf: none, hasIndex: true }
} satisfies Record<string, Rule>

type Operation = keyof typeof rules

/** Makes the compiler demand a rule for each method that returns a promise. */
type WithRules<Table> = {
  [Name in Exclude<keyof Table, Operation>]: Table[Name] extends (...args: any[]) => Promise<unknown> ? never : unknown
}

const channel = new CallChannel('table')

/** Wraps the methods of the class. Without a subscriber, a wrapper only calls its method. */
export function traceCalls<Table> (
  prototype: Table & WithRules<Table>, storageOf: (table: Table) => TableStorage
): void {
  const methods = prototype as unknown as Record<Operation | 'iterate', (this: Table, ...args: unknown[]) => any>
  for (const [operation, { hasIndex, rowsOf }] of Object.entries(rules) as Array<[Operation, Rule]>) {
    const method = methods[operation]
    methods[operation] = function (...args) {
      if (!channel.hasSubscribers) return method.apply(this, args)
      const meter = new CallMeter()
      const call = (): Promise<unknown> => meter.run(() => method.apply(this, args))
      return publish(storageOf(this), operation, hasIndex && args[0], meter, call, rowsOf)
    }
  }
  const { iterate } = methods
  methods.iterate = function (...args) {
    const rows: AsyncGenerator<unknown> = iterate.apply(this, args)
    return channel.hasSubscribers ? publishIteration(storageOf(this), args[0], rows) : rows
  }
}

function publish (
  storage: TableStorage, operation: string, given: unknown, meter: CallMeter, call: () => Promise<unknown>,
  rowsOf: Rule['rowsOf']
): Promise<unknown> {
  // Any other first argument is a mistake, and may be a key or a value.
  const index = isIndexOf(storage, given) ? given : undefined
  const context = { table: storage.path, operation, index, examined: 0, returned: 0, attempts: 0, waitedMs: 0 }
  return channel.publish(context, call, result => {
    meter.end()
    context.returned = result === undefined ? 0 : rowsOf(result)
    // Only queries that test their rows report each of them. Gets and counts examine what they return.
    context.examined = Math.max(meter.rows, context.returned)
    context.attempts = meter.attempts
    context.waitedMs = meter.waitedMs
  })
}

function isIndexOf ({ declared, lastDefinitions }: TableStorage, given: unknown): boolean {
  const isGiven = ({ name }: { readonly name: string }): boolean => name === given
  return given === PRIMARY || declared.indexes.some(isGiven) || lastDefinitions?.indexes.some(isGiven) === true
}

/** Publishes a whole iteration as one call. The body of the caller's loop runs outside its meter. */
async function * publishIteration (
  storage: TableStorage, index: unknown, rows: AsyncGenerator<unknown>
): AsyncGenerator<unknown> {
  const meter = new CallMeter()
  const ended = Promise.withResolvers<number>()
  // The caller gets the error from the iteration.
  publish(storage, 'iterate', index, meter, () => ended.promise, Number).catch(() => {})
  let count = 0
  try {
    while (true) {
      const { done, value } = await meter.run(() => rows.next())
      if (done === true) return
      count++
      yield value
    }
  } catch (error) {
    ended.reject(error)
    throw error
  } finally {
    ended.resolve(count)
    await rows.return(undefined)
  }
}
