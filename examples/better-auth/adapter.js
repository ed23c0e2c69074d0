/** A database adapter for Better Auth, with one table for each model. See examples/better-auth/README.md. */
import { tryGetCurrentAuthEndpointContext } from '@better-auth/core/context'
import { createAdapterFactory } from 'better-auth/adapters'
import { getAuthTables } from 'better-auth/db'
import { table } from 'quorum-level/table'

/** Better Auth looks rows up by these fields, but declares no index for them. */
const undeclaredIndexes = { account: ['accountId'], verification: ['expiresAt'] }

const operators = {
  eq: (stored, value) => stored === value,
  ne: (stored, value) => stored !== value,
  in: (stored, values) => values.includes(stored),
  not_in: (stored, values) => !values.includes(stored),
  lt: (stored, value) => stored !== null && value !== null && stored < value,
  lte: (stored, value) => stored !== null && value !== null && stored <= value,
  gt: (stored, value) => stored !== null && value !== null && stored > value,
  gte: (stored, value) => stored !== null && value !== null && stored >= value,
  contains: (stored, value) => stored?.includes(value) === true,
  starts_with: (stored, value) => stored?.startsWith(value) === true,
  ends_with: (stored, value) => stored?.endsWith(value) === true
}

const lower = value => Array.isArray(value) ? value.map(lower) : value?.toLowerCase?.() ?? value

/** A row must pass all AND clauses, and one of the OR clauses if there are any. */
function matches (row, where) {
  const passes = ({ field, operator, value, mode }) => mode === 'insensitive'
    ? operators[operator](lower(row[field] ?? null), lower(value))
    : operators[operator](row[field] ?? null, value)
  const { AND = [], OR } = Object.groupBy(where, ({ connector }) => connector)
  return AND.every(passes) && (OR?.some(passes) ?? true)
}

/** Declares a model's table. `indexes` lists the most selective first. */
function declare (db, model, { modelName, fields, indexes: compound = [] }) {
  const single = Object.entries(fields)
    .filter(([name, field]) => field.unique || field.index || field.references || undeclaredIndexes[model]?.includes(name))
    .filter(([, { type }]) => !/json|\[]/.test(type))
    .map(([name, { unique }]) => ({ fields: [name], unique }))
  const indexes = [...compound, ...single].map(({ fields: names, unique = false }) => {
    const columns = names.map(name => fields[name].fieldName ?? name)
    return [`${columns.join('-')}${unique ? '-unique' : ''}`, { fields: columns, unique }]
  }).sort(([, a], [, b]) => b.unique - a.unique)
  const rows = table(db, modelName, { key: ['id'], indexes: Object.fromEntries(indexes) })
  return { rows, indexes: [['primary', { fields: ['id'] }], ...indexes] }
}

/** Returns an index, and the queries of it that cover all matches. Without a fitting index, that is a scan. */
function plan (indexes, where) {
  const usable = where.filter(({ connector, mode, value }) =>
    connector === 'AND' && mode !== 'insensitive' && [value].flat().every(each => each != null))
  const clauseOf = (field, ...wanted) => usable.find(clause => clause.field === field && wanted.includes(clause.operator))
  for (const [name, { fields }] of indexes) {
    const clauses = fields.map(field => clauseOf(field, 'eq'))
    if (clauses.every(Boolean)) return [name, [{ eq: clauses.map(({ value }) => value) }]]
  }
  for (const [name, { fields }] of indexes.filter(([, { fields }]) => fields.length === 1)) {
    const { operator, value } = clauseOf(fields[0], 'in') ?? clauseOf(fields[0], 'lt', 'lte', 'gt', 'gte') ?? {}
    if (operator === 'in') return [name, [...new Set(value)].map(each => ({ eq: [each] }))]
    if (operator !== undefined) return [name, [{ [operator]: value }]]
  }
  return ['primary', [{}]]
}

/** Sorts by code unit, with absent values first. */
function compare (a = null, b = null) {
  if (a === b) return 0
  return a === null || (b !== null && a < b) ? -1 : 1
}

/** The methods of an adapter. They run in the transaction `outer`, if there is one. */
function methodsOf (db, open, outer, { getFieldName, options }) {
  async function * select ({ model, where = [] }, tx = outer) {
    const { rows, indexes } = (await open()).get(model)
    const [index, queries] = plan(indexes, where)
    for (const query of queries) yield * rows.iterate(index, { ...query, tx, filter: row => matches(row, where) })
  }
  async function take (source, limit = Infinity) {
    const found = []
    if (limit > 0) for await (const row of source) if (found.push(row) >= limit) break
    return found
  }
  /** Atomically replaces the matches with the results of `next`, or deletes them. Resolves with those rows. */
  async function change (query, next, limit) {
    const { rows } = (await open()).get(query.model)
    const run = async tx => {
      const changed = []
      for (const row of await take(select(query, tx), limit)) {
        changed.push(next === null ? await rows.del(row.id, { tx }) && row : await rows.update(row.id, next, { tx }))
      }
      return changed
    }
    return await (outer === undefined ? db.transaction(run) : run(outer))
  }
  const update = query => change(query, row => ({ ...row, ...query.update }))
  const sums = (row, increment) => Object.entries(increment).map(([field, by]) => [field, (row[field] ?? 0) + by])

  return {
    async create ({ model, data }) {
      const { rows } = (await open()).get(model)
      const isSerial = options.advanced?.database?.generateId === 'serial'
      const id = data.id ?? (isSerial ? await db.increment(`better-auth-last-id/${model}`) : crypto.randomUUID())
      return await rows.insert({ ...data, id }, { tx: outer })
    },
    async findMany ({ sortBy, offset = 0, limit, ...query }) {
      if (sortBy === undefined) return (await take(select(query), offset + limit)).slice(offset)
      const field = getFieldName({ model: query.modelKey, field: sortBy.field })
      const sign = sortBy.direction === 'desc' ? -1 : 1
      const found = await take(select(query))
      return found.sort((a, b) => sign * compare(a[field], b[field])).slice(offset, offset + limit)
    },
    findOne: async query => (await take(select(query), 1))[0] ?? null,
    count: async query => (await take(select(query))).length,
    update: async query => (await update(query))[0] ?? null,
    updateMany: async query => (await update(query)).length,
    delete: async query => { await change(query, null) },
    deleteMany: async query => (await change(query, null)).length,
    consumeOne: async query => (await change(query, null, 1))[0] ?? null,
    incrementOne: async ({ increment, set, ...query }) =>
      (await change(query, row => ({ ...row, ...Object.fromEntries(sums(row, increment)), ...set }), 1))[0] ?? null
  }
}

/** Runs a transaction. Each attempt begins with the same response, or a failed sign-up would keep its session cookie. */
function transact (db, fn) {
  const { responseHeaders = new Headers(), context = {} } = tryGetCurrentAuthEndpointContext() ?? {}
  const [cookies, newSession] = [responseHeaders.getSetCookie(), context.newSession]
  return db.transaction(tx => {
    if (tx.attempt > 1) {
      responseHeaders.delete('set-cookie')
      for (const cookie of cookies) responseHeaders.append('set-cookie', cookie)
      context.newSession = newSession
    }
    return fn(tx)
  })
}

/**
 * For the option `database` of `betterAuth()`.
 * @param {import('quorum-level').ClientOrReplicator} db
 */
export const quorumLevelAdapter = db => options => {
  const models = Object.entries(getAuthTables(options))
  const tables = new Map(models.map(([model, schema]) => [schema.modelName, declare(db, model, schema)]))
  let opening
  /** Builds the indexes at the first call, when the node's server is listening. After a failure, it tries again. */
  const open = () => (opening ??= Promise.all(tables.values().map(({ rows }) => rows.ready())).then(() => tables, error => {
    opening = undefined
    throw error
  }))
  const transaction = fn => open().then(() => transact(db, tx => fn(adapterIn(tx))))
  const adapterIn = tx => createAdapterFactory({
    config: { adapterId: 'quorum-level', supportsDates: false, supportsArrays: true, transaction: !tx && transaction },
    adapter: helpers => methodsOf(db, open, tx, helpers)
  })(options)
  return adapterIn(undefined)
}
