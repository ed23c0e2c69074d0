import test from 'tape'
import type { Wire } from '../../../support/served.ts'
import { secrets, servedCluster } from '../../../support/served.ts'

const timeout = 120_000

test('after a conflict, a further run gets its keys with the verdict, and they count as read', { timeout }, async (t) => {
  const { a, client, wires } = await servedCluster(t)
  const db = client({ secret: secrets.sublevel })
  const app = a.db.sublevel('app')
  let count = 0
  await app.put('n', '0')
  /** Another writer changes `n` during each of the first runs. Resolves with what the runs have read. */
  async function contend (conflicts: number, isHeld: boolean): Promise<unknown[]> {
    const seen: unknown[] = []
    await db.transaction(async tx => {
      const wire = wires.at(-1) as Wire
      if (isHeld && tx.attempt === 2) wire.hold('answers')
      const values = [await tx.get('n'), ...await tx.getMany(['absent', 'other'])]
      wire.release('answers')
      seen.push([...values, await tx.get('n')])
      if (tx.attempt <= conflicts) await app.put('n', String(++count))
      void tx.put('result', 'x')
    })
    return seen
  }
  const runs = (...values: string[]): unknown[] => values.map(n => [n, undefined, undefined, n])
  t.deepEqual(await contend(1, false), runs('0', '1'))
  t.deepEqual(await contend(1, true), runs('1', '2'), 'the second run needs no further answer')
  t.deepEqual(await contend(0, false), runs('2'), 'a read ahead without a further run does no harm')

  const sum = await db.transaction(async tx => {
    const read = Number(await tx.get('n'))
    if (tx.attempt <= 2) await app.put('n', String(++count))
    void tx.put('result', 'x')
    return read
  })
  t.equal(sum, 4, 'a change of a key that was read ahead is a conflict')
})

test('more contending transactions than a client has slots all take effect once', { timeout }, async (t) => {
  const { client, servers } = await servedCluster(t)
  const db = client()
  const add = (): Promise<number> => db.transaction(async tx => {
    const sum = Number(await tx.get('n') ?? 0) + 1
    void tx.put('n', String(sum))
    return sum
  })
  const sums = [...await Promise.all([add(), add()]), ...await Promise.all(Array.from({ length: 300 }, add))]
  t.deepEqual(sums.sort((x, y) => x - y), sums.map((_, i) => i + 1))
  await db.sync()
  t.deepEqual(servers.map(server => server.stats().pending), [0, 0, 0])
})

test('a caller that has contended once does not wait for the hot key with its other transactions', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  for (const [place, db] of [['node', a.replicator], ['client', client()]] as const) {
    /** Resolves with the number of its runs. */
    const add = (...keys: string[]): Promise<number> => db.transaction(async tx => {
      const values = await tx.getMany(keys)
      keys.forEach((key, i) => { void tx.put(key, String(Number(values[i] ?? 0) + 1)) })
      return tx.attempt
    })
    const ended = new AbortController()
    const hot = Array.from({ length: 8 }, async () => { while (!ended.signal.aborted) await add('hot') })
    const runs = await Promise.all(['w', 'x', 'y', 'z'].map(async own => {
      await add('hot')
      const [first, later] = [await add('hot', own), [] as number[]]
      while (later.length < 10) later.push(await add(own))
      return { first, later }
    }))
    ended.abort()
    await Promise.all(hot)
    t.ok(runs.some(({ first }) => first > 1), `${place}: they have contended`)
    t.deepEqual(runs.flatMap(({ later }) => later), Array(40).fill(1), `${place}: on its own key, each runs once`)
  }
})
