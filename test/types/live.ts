/** The names and arguments of `mutate()` follow from the mutators. */
import { MemoryLevel } from 'memory-level'
import type { Copy, Mutators } from '../../lib/add-ons/live/client/index.ts'
import { collection, copyState, mirror } from '../../lib/add-ons/live/client/index.ts'
import type { LiveStreams, MutatorContext } from '../../lib/add-ons/live/index.ts'

const mutators = {
  async take (tx, { id }: { id: string }, server) { tx.put(id, server?.user) },
  reset (tx) { tx.del('count') },
  add (tx, by: number = 1) { tx.put('count', by) }
} satisfies Mutators<MutatorContext>

export async function run (streams: LiveStreams): Promise<Copy<string, number>> {
  const db = new MemoryLevel<string, number>()
  await streams.response(new Request('/live'), { user: 'ann', db, mutators })
  const copy = await mirror(db, '/live', { user: 'ann', mutators })
  await copy.mutate('take', { id: 'milk' })
  await copy.mutate('reset')
  await copy.mutate('add')
  await copy.mutate('add', 2)
  // @ts-expect-error There is no such mutator.
  await copy.mutate('steal', { id: 'milk' })
  // @ts-expect-error The id is a string.
  await copy.mutate('take', { id: 1 })
  // @ts-expect-error The arguments are required.
  await copy.mutate('take')
  // @ts-expect-error It takes none.
  await copy.mutate('reset', 1)
  return copy
}

/** A collection has the types of its copy or its sublevel, or those that it is given. */
export function rowsOf (copy: Copy<string, number, typeof mutators>): void {
  const { subscribe, getSnapshot, get } = collection(copy, { gte: 'a', lt: 'b' })
  getSnapshot().values satisfies readonly number[]
  get('c') satisfies number | undefined
  subscribe(({ deleted }) => deleted satisfies Array<[string, number]>)()
  collection(copy, { db: copy.db.sublevel<string, boolean>('flags', {}) }).get('a') satisfies boolean | undefined
  collection<string, { done: boolean }>(copy, { gt: 'todo' }).get('a')?.done satisfies boolean | undefined
  copyState(copy).getSnapshot().rejected[0]?.reason satisfies string | undefined
  // @ts-expect-error The keys are strings.
  get(1)
  // @ts-expect-error A snapshot is shared.
  getSnapshot().values.sort()
  // @ts-expect-error Another encoding gives other values.
  collection(copy, { valueEncoding: 'utf8' }).get('a') satisfies number | undefined
  // @ts-expect-error There is no such option.
  collection(copy, { limit: 1 })
}
