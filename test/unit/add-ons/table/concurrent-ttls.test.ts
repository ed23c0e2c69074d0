import { onBoth } from './support.ts'

const HOUR_MS = 3_600_000

onBoth('updates that begin together each keep the TTL of their own row', async (t, { owner, users }) => {
  const people = users()
  // The reads of 70 rows do not fit into one read of the store.
  for (const count of [1, 2, 70]) {
    const hours = Array.from({ length: count }, (_, id) => id % 3 === 1 ? null : count + id)
    await Promise.all(hours.map((each, id) => people.put({ id }, each === null ? {} : { ttlMs: each * HOUR_MS })))
    await owner.transaction((tx: any) => Promise.all(hours.map((_, id) => people.update(id, row => ({ ...row, count }), { tx }))))
    const found: Array<number | null> = []
    for (const id of hours.keys()) {
      const leftMs = await owner.timeLeft(people.keyOf(id), { db: people.rows })
      found.push(leftMs === null ? null : Math.round(leftMs / HOUR_MS))
    }
    t.deepEqual(found, hours)
  }
})
