import type { Mutant } from './index.ts'

const [test, fuzz] = ['test/sim/clients.test.ts', 'test/fuzz/client.test.ts']
const writes = 'test/sim/client-writes.test.ts'
const leases = 'test/sim/client-leases.test.ts'
const loads = 'test/unit/add-ons/serve/loads.test.ts'
const chains = 'test/sim/client-chains.test.ts'
const uploads = 'test/sim/client-uploads.test.ts'
const contention = 'test/sim/contention.test.ts'
const counts = 'test/unit/add-ons/table/client-count.test.ts'
const rights = 'lib/add-ons/serve/rights.ts'

/** What breaks the promises to a client without a copy, or lets one exceed its rights. */
export const clientMutants: readonly Mutant[] = [
  {
    name: "client: a cached count leaves the client's sublevel",
    file: 'lib/add-ons/serve/calls.ts',
    find: '{ gte: root + gte, lt: root + lt, except: root + except, limit }',
    replace: '{ gte, lt, except, limit }',
    test: counts
  },
  {
    name: 'client: the pieces of a count read the current state',
    file: 'lib/add-ons/client/count.ts',
    find: '{ ...query, limit, state, after }',
    replace: '{ ...query, limit, state: 0, after }',
    test: counts
  },
  {
    name: "client: a worker's lease waits behind an upload",
    file: 'lib/add-ons/queue/worker/claims.ts',
    find: '[RENEWAL]: true',
    replace: '[RENEWAL]: false',
    test: uploads
  },
  {
    name: 'client: a write passes an upload',
    file: 'lib/add-ons/client/connection.ts',
    find: ' || (ticket ?? write) !== undefined',
    replace: '',
    test: uploads
  },
  {
    name: 'client: sync() passes an upload',
    file: 'lib/add-ons/client/connection.ts',
    find: "name === 'sync' || ",
    replace: '',
    test: uploads
  },
  {
    name: 'client: a renewal passes an upload that has read its key',
    file: 'lib/add-ons/client/leases.ts',
    find: 'this.#renew(batch, slot, false)',
    replace: 'this.#renew(batch, slot)',
    test: uploads
  },
  {
    name: 'client: a write with an idempotency key resolves, and is never sent',
    file: 'lib/add-ons/client/pipeline.ts',
    find: 'const { length } = this.#queue',
    replace: "if (idempotencyKey !== '') return Promise.resolve()\n    const { length } = this.#queue",
    test,
    failure: 'lost-write'
  },
  {
    name: 'client: a write is accepted whatever its receipt says',
    file: 'lib/add-ons/serve/receipts.ts',
    find: 'decode(receipt, stored).number >= ticket.number',
    replace: 'false',
    test
  },
  {
    name: 'client: a write in doubt is sent again, not settled',
    file: 'lib/add-ons/client/tickets.ts',
    find: 'if (isInDoubt(error)) return await this.#settle(connection, ticket, error, deadline)',
    replace: '',
    test
  },
  {
    name: 'client: a ticket is settled as void without a receipt',
    file: 'lib/add-ons/serve/receipts.ts',
    find: 'if (number < ticket.number) view.write([this.put(ticket)], 0, false)',
    replace: '',
    test
  },
  {
    name: 'client: a plain write commits although its receipt has changed',
    file: 'lib/replicator/kernel/serving.ts',
    find: 'keys: [readHash(key)]',
    replace: 'keys: []',
    test
  },
  {
    name: 'client: all writes of a batch get the error of one',
    file: 'lib/add-ons/client/pipeline.ts',
    find: 'bodies.length === 1 || ',
    replace: 'true || ',
    test: writes
  },
  {
    name: 'client: a batch has the deadline of its first write',
    file: 'lib/add-ons/client/pipeline.ts',
    find: 'this.#deadlineOf(batch.at(-1)',
    replace: 'this.#deadlineOf(batch.at(0)',
    test: writes
  },
  {
    name: 'client: a keyed write overtakes a write of unknown outcome',
    file: 'lib/add-ons/client/pipeline.ts',
    find: 'await this.#session.tickets.fence(this.#unsettled, deadline)',
    replace: '',
    test: writes
  },
  {
    name: 'client: a resumed feed begins again with the state',
    file: 'lib/add-ons/client/feed.ts',
    find: 'since = item.position',
    replace: '',
    test
  },
  {
    name: 'client: a resumed feed goes on from the first item of its last pull',
    file: 'lib/add-ons/client/feed.ts',
    find: 'since = item.position',
    replace: 'since = items[0].position',
    test
  },
  {
    name: 'client: a node with local reads answers without a sync',
    file: 'lib/add-ons/serve/calls.ts',
    find: "if (state === 0) {\n      if (this.#host.kernel.settings.reads === 'local') await this.sync()",
    replace: 'if (state === 0) {',
    test
  },
  {
    name: 'client: it counts on its leases for longer than they last',
    file: 'lib/add-ons/client/leases.ts',
    find: 'OWNED_SHARE = 0.9',
    replace: 'OWNED_SHARE = 2',
    test
  },
  {
    name: "client: a lease counts from a follower's estimate of the age",
    file: 'lib/add-ons/serve/leases.ts',
    find: 'Math.max(serving.age, ceiling - Math.floor(SPARE_SHARE * this.#leaseMs))',
    replace: 'serving.age',
    test: leases
  },
  {
    name: 'client: a renewal reads tiny values in many steps',
    file: 'lib/add-ons/serve/leases.ts',
    find: '{ of: key => sizes.tightOf(key) }, Infinity',
    replace: 'sizes',
    test: loads
  },
  {
    name: 'client: has() loads the values of any keys',
    file: 'lib/add-ons/serve/calls.ts',
    find: 'keys.some(key => textOf(key)?.includes(GROUP_JOB)) && ',
    replace: '',
    test: loads
  },
  {
    name: 'client: the size of a small value is not recorded',
    file: 'lib/add-ons/serve/value-sizes.ts',
    find: 'bytes <= TINY_BYTES ||',
    replace: 'bytes <= SMALL_BYTES ||',
    test: loads
  },
  {
    name: 'client: a small increment waits for the read budget',
    file: 'lib/add-ons/serve/counters.ts',
    find: 'sizes.of(key) <= SMALL_BYTES',
    replace: 'false',
    test: loads
  },
  {
    name: 'client: a renewal that is too large is not split',
    file: 'lib/add-ons/client/leases.ts',
    find: 'keys.length > 1 && outcome',
    replace: 'false && outcome',
    test: leases
  },
  {
    name: 'client chains: a function does not see the writes of those before it',
    file: 'lib/add-ons/client/chain.ts',
    find: 'if (run.writes) writes?.take(run.view.writes)',
    replace: '',
    test: chains
  },
  {
    name: 'client chains: a function sees the writes of one that has thrown',
    file: 'lib/add-ons/client/chain.ts',
    find: 'if (run.writes) writes?.take',
    replace: 'writes?.take',
    test: chains
  },
  {
    name: 'client chains: a call that has ended is submitted',
    file: 'lib/add-ons/client/chain.ts',
    find: 'if (index !== -1) this.#evictFrom(index)',
    replace: '',
    test: chains
  },
  {
    name: 'client chains: a submitted call obeys its signal',
    file: 'lib/add-ons/client/chain.ts',
    find: 'for (const [{ call }] of writers) call.onInterrupt(() => {})',
    replace: '',
    test: chains
  },
  {
    name: 'client chains: a call shares the commit of one with a later deadline',
    file: 'lib/add-ons/client/lanes.ts',
    find: 'deadlineMax = Math.min(deadlineMax, ownMax)',
    replace: '',
    test: chains
  },
  {
    name: 'client chains: a reader does not wait for the verdict',
    file: 'lib/add-ons/client/chain.ts',
    find: 'this.#runs.set(caller, run)',
    replace: 'this.#runs.set(caller, run); if (!run.writes) caller.end(run.result)',
    test: chains
  },
  {
    name: 'client chains: the cache outlasts its run',
    file: 'lib/add-ons/client/chain.ts',
    find: 'this.#cache.end()\n    this.#cache = new ReadCache(this)',
    replace: '',
    test: chains
  },
  {
    name: 'client chains: a slow function runs again before its turn',
    file: 'lib/add-ons/client/chain.ts',
    find: 'if (this.#needsRequeue) return await this.#requeue()',
    replace: '',
    test: contention
  },
  {
    name: 'client chains: the turn covers no written key',
    file: 'lib/add-ons/client/chain.ts',
    find: 'keys: writtenKeysOf(this.#callers)',
    replace: 'keys: []',
    test: contention
  },
  {
    name: 'client chains: a long queue on the node is taken for an outage',
    file: 'lib/add-ons/client/transactions.ts',
    find: 'await this.verdicts.awaitAnswer(call, call.deadline + DEADLINE_SHARE_MAX * call.timeoutMs)',
    replace: '',
    test: contention
  },
  {
    name: 'client chains: an outage is taken for contention',
    file: 'lib/replicator/transactions/outage-timer.ts',
    find: 'return this.#since !== Infinity &&',
    replace: 'return false &&',
    test: contention
  },
  {
    name: 'client chains: an answer from just before a call hides an outage',
    file: 'lib/replicator/transactions/outage-timer.ts',
    find: 'this.#answeredAt <= calledAt',
    replace: 'this.#answeredAt < calledAt',
    test: contention
  },
  {
    name: 'client chains: keys are prefetched outside the transaction',
    file: 'lib/add-ons/client/read-cache.ts',
    find: 'this.#fetch(kind, [...all[kind].values()])',
    replace: 'this.call(kind, { state: 0, keys: [...all[kind].values()] })',
    test: chains
  },
  {
    name: 'client chains: ranges are prefetched outside the transaction',
    file: 'lib/add-ons/client/read-cache.ts',
    find: '{ handle, state, size,',
    replace: '{ handle, state: 0, size,',
    test: chains
  },
  {
    name: 'client chains: an iterator repeats its prefetched entries',
    file: 'lib/add-ons/client/iterator.ts',
    find: 'const size = this.#target',
    replace: 'if (this.#opened === null) this.#at = 0; const size = this.#target',
    test: chains
  },
  {
    name: 'client chains: shared table writes with an unknown outcome run again',
    file: 'lib/add-ons/table/write-batcher.ts',
    find: 'ALONE : Promise.reject(error)',
    replace: 'ALONE : ALONE',
    test: chains
  },
  {
    name: 'client chains: shared table writes miss the unique values of each other',
    file: 'lib/add-ons/table/writer.ts',
    find: 'for (const [entry, key] of owners) shared.owners.set(entry, key)',
    replace: '',
    test: chains
  },
  {
    name: 'client chains: the reads of a prefetched range let the transaction expire',
    file: 'lib/add-ons/client/iterator.ts',
    find: 'this.#run?.onCachedRead()',
    replace: 'null',
    test: 'test/sim/transaction-endings.test.ts'
  },
  {
    name: 'client rights: a range may end outside the sublevel',
    file: rights,
    find: 'compareBytes(lt, OPEN_END) === 0 ? this.#end : this.bound(lt)]',
    replace: 'isReserved(lt) ? RESERVED : this.bound(lt)]',
    test: fuzz
  },
  {
    name: 'client rights: reserved keys can be named',
    file: rights,
    find: 'if (isReserved(key)) throw denied(',
    replace: 'if (false) throw denied(',
    test: fuzz
  },
  {
    name: 'client rights: a client that only reads can write',
    file: rights,
    find: 'if (this.isReadOnly) throw denied(',
    replace: 'if (false) throw denied(',
    test: fuzz
  },
  {
    name: 'client rights: all sublevels share their locks',
    file: rights,
    find: 'concat(LOCKS, this.#prefix)',
    replace: 'LOCKS',
    test: fuzz
  },
  {
    name: 'client rights: a client may say hello',
    file: 'lib/net/inbound.ts',
    find: 'if (this.#clients !== null) throw new WireError(\'"hello" of a client\')',
    replace: '',
    test: fuzz
  },
  {
    name: 'client: a connection keeps a right that its secret has lost',
    file: 'lib/add-ons/serve/rights.ts',
    find: 'return this.root === other.root && this.isReadOnly === other.isReadOnly',
    replace: 'return this.root === other.root',
    test: 'test/unit/add-ons/serve/serve.test.ts'
  }
]
