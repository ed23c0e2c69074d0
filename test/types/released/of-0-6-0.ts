// A program of 0.6.0 that uses what the program of 0.5.0 leaves out: the ranges of a mutator's `tx`, URLs and tables.
import type { Client } from 'quorum-level/client'
import { connect } from 'quorum-level/client'
import type { MutatorIterator, Mutators, MutatorTransaction } from 'quorum-level/live/client'
import type { Schema } from 'quorum-level/table'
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
