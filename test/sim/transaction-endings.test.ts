/** How transactions end when their cluster, their link or their caller is slow. */
import tape from 'tape'
import { addOne, distantCallers, distantClient, times } from './harness/distant-client.ts'

const timeout = { timeout: 600_000 }

for (const place of ['node', 'client'] as const) {
  tape(`endings on a ${place}: recurring conflicts are LEVEL_CONFLICT`, timeout, async (t) => {
    const { cluster, on, settle, sleep } = await distantCallers(place, 10, 1000)
    const late = cluster.world.now + 800
    const { codes } = await settle(times(3, () => on.transaction(async tx => {
      await addOne(tx)
      await cluster.machine('b').db.put('n', '0')
      // A commit that is under way at the deadline would have an unknown outcome.
      if (cluster.world.now > late) await sleep(200)
    })))
    t.deepEqual(codes, { LEVEL_CONFLICT: 3 })
  })

  tape(`endings on a ${place}: a repeated run that outlasts the timeout is LEVEL_CONFLICT`, timeout, async (t) => {
    const { cluster, on, settle, sleep } = await distantCallers(place, 10, 1000)
    const call = on.transaction(async tx => {
      await addOne(tx)
      await (tx.attempt === 1 ? cluster.machine('b').db.put('n', '7') : sleep(5000))
    })
    t.deepEqual((await settle([call])).codes, { LEVEL_CONFLICT: 1 })
  })

  tape(`endings on a ${place}: a wait for one's turn is LEVEL_CONFLICT`, timeout, async (t) => {
    const { on, settle, sleep } = await distantCallers(place, 10, 1000)
    const { codes } = await settle(times(30, () => on.transaction(tx => addOne(tx).then(() => sleep(100)))))
    t.deepEqual(Object.keys(codes).sort(), ['LEVEL_CONFLICT', 'ok'], JSON.stringify(codes))
  })

  tape(`endings on a ${place}: a failover is no LEVEL_CONFLICT`, timeout, async (t) => {
    const { cluster, on, settle, sleep } = await distantCallers(place, 1, 20_000)
    let runs = 0
    // The view changes under each run, and nobody else writes.
    const call = on.transaction(async tx => {
      runs++
      await addOne(tx)
      const machine = cluster.machine('c')
      if (machine.up) machine.kill()
      else machine.start()
      await sleep(6000)
    })
    t.deepEqual([(await settle([call])).codes, runs], [{ LEVEL_TIMEOUT: 1 }, 4])
  })

  tape(`endings on a ${place}: an outage after a conflict is LEVEL_TIMEOUT`, timeout, async (t) => {
    const { cluster, on, settle } = await distantCallers(place, 10, 1000)
    const { codes } = await settle(times(10, () => on.transaction(async tx => {
      await addOne(tx)
      if (tx.attempt === 1) await cluster.machine('a').db.put('n', '0')
      else for (const name of ['b', 'c']) cluster.machine(name).pause()
    })))
    t.deepEqual(codes, { LEVEL_TIMEOUT: 10 })
  })
}

for (const timeoutMs of [5000, Infinity]) {
  tape(`endings: close() ends on a link that falls silent under a chain, with timeoutMs: ${timeoutMs}`, timeout, async (t) => {
    const { cluster, sockets, client, db, settle, sleep } = await distantClient(10)
    let chained = 0
    const outcomes = Promise.all(times(4, () => db.transaction(async tx => {
      await addOne(tx)
      if (tx.attempt > 1 && ++chained === 3) sockets.cutOff(client, 3_600_000)
    }, { timeoutMs }).then(() => 'ok', error => error.outcome)))
    await cluster.until(sleep(200))
    const { codes, ms } = await settle([db.close()])
    t.deepEqual([codes, ms < Math.min(timeoutMs, 10_000) + 500], [{ ok: 1 }, true], `${ms} ms`)
    t.deepEqual((await cluster.until(outcomes, 1)).sort(), ['ok', 'unknown', 'unknown', 'unknown'])
  })
}

tape('endings: a further run that reads a prefetched range slowly keeps its transaction open', timeout, async (t) => {
  const { cluster, db, sleep } = await distantClient(10)
  await cluster.until(db.batch(times(12, i => ({ type: 'put', key: `k${i}`, value: 'v' }))))
  const attempts = db.transaction(async tx => {
    for await (const key of tx.keys({ gte: 'k', lt: 'l' })) {
      void tx.put('last', key)
      // The coordinator tracks writes only for a minute after the last transaction.
      if (tx.attempt > 1) await sleep(30_000).then(() => cluster.machine('b').replicator.transaction(addOne))
    }
    if (tx.attempt === 1) await cluster.machine('b').db.put('k0', 'changed')
    return tx.attempt
  }, { timeoutMs: 800_000 })
  t.ok(await cluster.until(attempts.then(count => count <= 3, () => false), 900_000))
})

tape('endings: a function that changes the bytes that it has read, and throws, changes nothing for its chain', timeout, async (t) => {
  const { cluster, db, settle } = await distantClient(10)
  await cluster.until(db.put('bytes', 'a'))
  const seen = new Set<unknown>()
  await settle(times(5, i => db.transaction(async tx => {
    const options = { valueEncoding: i % 2 === 0 ? 'view' : 'buffer' }
    const values: unknown[] = [await tx.get('bytes', options), ...await tx.values({ gte: 'b', lt: 'c', ...options }).all()]
    for (const bytes of values as Uint8Array[]) {
      seen.add(bytes[0])
      bytes.fill(0)
    }
    await addOne(tx)
    if (tx.attempt > 1) throw new Error('thrown')
  })))
  t.deepEqual([...seen], [97])
})

tape('endings: a client that is paused within a chain holds up no other, and goes on after its handle has expired', timeout, async (t) => {
  const { cluster, client, db, settle } = await distantClient(10)
  let wasPaused = false
  const calls = times(5, i => db.transaction(async tx => {
    await addOne(tx)
    if (i < 2 || tx.attempt === 1 || wasPaused) return
    wasPaused = true
    client.process.pause()
    await tx.get('other')
  }, { timeoutMs: Infinity }))
  await cluster.run(() => wasPaused)
  const others = await settle(times(5, () => cluster.machine('a').replicator.transaction(addOne)))
  t.deepEqual([others.codes, others.ms < 500], [{ ok: 5 }, true])
  await cluster.run(() => false, 330_000)
  client.process.resume()
  t.deepEqual([(await settle(calls)).codes, await cluster.until(db.get('n'))], [{ ok: 5 }, '10'])
})
