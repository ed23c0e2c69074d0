/** Accounts whose balances always add up to zero, and each way to read them in one call. */
import type { Random } from '../../lib/tools/sim/random.ts'

const accounts = ['ann', 'bob', 'cy', 'di', 'ed']
/** Exactly one of these keys exists. */
const tokens = accounts.map(name => `~${name}`)
const range = { lt: '~' }

const sum = (values: unknown[]): number => values.reduce((total: number, value) => total + Number(value), 0)

/** Resolves with a function that makes one transfer in one batch. Its calls must not overlap. */
export async function openAccounts (db: any, random: Random): Promise<() => Promise<void>> {
  const balances = accounts.map(() => 0)
  const put = (i: number) => ({ type: 'put', key: accounts[i], value: String(balances[i]) })
  let holder = 0
  await db.batch([...accounts.map((_, i) => put(i)), { type: 'put', key: tokens[holder], value: '' }])
  return () => {
    const [from, amount] = [holder, 1 + random.below(1000)]
    holder = (from + 1 + random.below(accounts.length - 1)) % accounts.length
    balances[from]! -= amount
    balances[holder]! += amount
    return db.batch([put(from), put(holder), { type: 'del', key: tokens[from] }, { type: 'put', key: tokens[holder], value: '' }])
  }
}

/** Each gives zero if it has read one state. `db` is a sublevel of `owner`, which is a replicator or a client. */
export function waysToSum (owner: any, db: any, hasSnapshots: boolean): Record<string, () => Promise<number>> {
  const oneByOne = async (get: (key: string) => Promise<unknown>): Promise<number> => {
    const values = []
    for (const key of accounts) values.push(await get(key))
    return sum(values)
  }
  const seeking = (limit: number) => {
    const iterator = db.values({ ...range, limit })
    return oneByOne(key => {
      iterator.seek(key)
      return iterator.next()
    }).finally(() => iterator.close())
  }
  return {
    getMany: async () => sum(await db.getMany(accounts)),
    hasMany: async () => sum(await db.hasMany(tokens)) - 1,
    values: async () => sum(await db.values(range).all()),
    'a short range': async () => sum(await db.values({ ...range, limit: 10, reverse: true }).all()),
    'short keys': async () => (await db.keys({ gt: '~', limit: 10 }).all()).length - 1,
    seeks: () => seeking(-1),
    'seeks in a short range': () => seeking(10),
    'tx.get': () => owner.transaction((tx: any) => oneByOne(key => tx.get(key, { db }))),
    'tx.getMany': () => owner.transaction(async (tx: any) => sum(await tx.getMany(accounts, { db }))),
    'tx.values': () => owner.transaction(async (tx: any) => sum(await tx.values({ ...range, db }).all())),
    ...hasSnapshots && {
      snapshot () {
        const snapshot = db.snapshot()
        return oneByOne(key => db.get(key, { snapshot })).finally(() => snapshot.close())
      }
    }
  }
}
