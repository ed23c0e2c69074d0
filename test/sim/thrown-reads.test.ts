import tape from 'tape'
import { SimCluster } from '../../lib/tools/sim/index.ts'

tape('a transaction that throws in a shared commit has read a state that existed', { timeout: 60_000 }, async t => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'c'] })
  for (const machine of cluster.machines) machine.start()
  const { db, replicator } = cluster.machines[0]!
  await cluster.until(replicator.ready())
  await cluster.until(db.batch().put('count', '0').put('flag', 'old').write())

  const reads: string[] = []
  let flagging: Promise<void> | undefined
  // All but the first call conflict, and their retries share a commit. The last one sees the others' pending writes.
  const calls = [false, false, false, true].map(isLast => replicator.transaction(async tx => {
    const count = Number(await tx.get('count'))
    if (!isLast || tx.attempt === 1) return await tx.put('count', String(count + 1))
    const flag = await tx.get('flag')
    reads.push(`${count} ${flag}`)
    // This put precedes the shared commit, so the count is never 3 while the flag is old.
    flagging ??= db.put('flag', 'new')
    throw new Error(`${count} ${flag}`)
  }).catch((error: Error) => error.message))
  const seen = (await cluster.until(Promise.all(calls))).at(-1)
  await cluster.until(Promise.all([flagging, replicator.sync()]))
  t.equal(reads[0], '3 old', 'an attempt has read a state that never existed')
  t.equal(seen, '3 new', 'the caller gets the error of a later attempt')
})
