import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { versioned } from '../../../lib/add-ons/schema.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'

const timeout = 10_000

interface Person { first: string, last: string }

const split = {
  up: ({ name }: { name: string }) => ({ first: name.split(' ')[0], last: name.split(' ')[1] }),
  down: ({ first, last }: Person) => ({ name: `${first} ${last}` })
}
const ada = { first: 'Ada', last: 'Lovelace' }

test('a program writes what all members read, and reads all versions', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = { schema: 1 }
  const old = db.sublevel<string, { name: string }>('people', { valueEncoding: versioned<{ name: string }>(replicator, { 1: {} }) })
  const people = db.sublevel<string, Person>('people', { valueEncoding: versioned<Person>(replicator, { 1: {}, 2: split }) })

  await db.sublevel<string, object>('people', { valueEncoding: 'json' }).put('before', { name: 'Grace Hopper' })
  t.deepEqual(await people.get('before'), { first: 'Grace', last: 'Hopper' }, 'what was stored before there were versions')
  await people.put('ada', ada)
  t.deepEqual(await old.get('ada'), { name: 'Ada Lovelace' }, 'an old program reads what a new one writes')
  await old.put('old', { name: 'Alan Turing' })
  t.deepEqual(await people.get('old'), { first: 'Alan', last: 'Turing' })

  replicator.schema = 2
  await people.put('ada', ada)
  t.deepEqual(await people.get('ada'), ada)
  await old.get('ada').then(() => t.fail('an old program must not misread it'), (error: Error) => t.match(String(error.cause ?? error), /version 2, and this program reads 1 to 1/))
})

test('each version has its own encoding, binary ones too', { timeout }, async (t) => {
  const replicator = { schema: 1 }
  const encoding = versioned<Uint8Array>(replicator, { 1: { encoding: 'view' }, 2: { encoding: 'hex', up: (bytes) => Buffer.from(bytes).toString('hex'), down: (hex) => Buffer.from(hex, 'hex') } })
  for (const schema of [1, 2]) {
    replicator.schema = schema
    for (const hex of ['', 'ff', 'ff02ab', '00ff']) t.equal(encoding.decode(encoding.encode(hex as never)), hex, `${schema}: ${hex}`)
  }
})

test('values that stay as they are in some version leave it out, and programs read each other', { timeout }, async (t) => {
  const cluster = { schema: 3 }
  const greet = { up: (person: Person) => ({ ...person, greeting: 'Hello' }), down: ({ first, last }: Person) => ({ first, last }) }
  const old = versioned<Person>(cluster, { 1: {}, 2: split })
  const people = versioned<Person>(cluster, { 1: {}, 2: split, 4: greet })
  const greeted = { ...ada, greeting: 'Hello' }
  t.deepEqual(old.decode(people.encode(greeted)), ada)
  t.deepEqual(people.decode(old.encode(ada)), greeted)
  cluster.schema = 4
  t.deepEqual(people.decode(people.encode(greeted)), greeted)
  t.throws(() => old.decode(people.encode(greeted)), /version 4, and this program reads 1 to 2/)
})

test('versions that cannot work are refused at once', { timeout }, async (t) => {
  const replicator = { schema: 1 }
  t.throws(() => versioned(replicator, {}), /whole numbers/)
  t.throws(() => versioned(replicator, { 1: {}, 1.5: split }), /whole numbers/)
  t.throws(() => versioned(replicator, { 1: {}, 2: {} }), /Version 2 needs 'up' and 'down'/)
  t.throws(() => versioned(replicator, { 2: {}, 3: split }).encode(ada), /read version 1 of these data at most/)
})

test('an old program does not start on data that it cannot read, also if the others have not missed it', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1, schema: 2 } }).start()
  t.ok(await cluster.run(() => cluster.ready))
  const a = cluster.machine('a')
  const startAgain = async (schema: number): Promise<string> => {
    a.kill()
    a.options = { ...a.options, schema }
    a.start()
    return await cluster.until(a.replicator.ready().then(() => 'ready', ({ code }) => code))
  }
  t.equal(await startAgain(1), 'LEVEL_UPGRADE_NEEDED')
  t.equal(await startAgain(3), 'ready')
})

test('two encodings for one database are told apart', { timeout }, async (t) => {
  const db = new MemoryLevel<string, any>({ valueEncoding: versioned<Person>({ schema: 1 }, { 1: {}, 2: split }) as never })
  await db.put('ada', ada)
  const orders = versioned({ schema: 1 }, { 1: {}, 2: { up: ({ total }) => ({ sum: total }), down: ({ sum }) => ({ total: sum }) } })
  await db.put('1', { sum: 5 }, { valueEncoding: orders as never })
  t.deepEqual(await db.get('ada'), ada)
  await db.close()
})

test('a value passes through several versions in their order', { timeout }, async (t) => {
  const nested = { up: (person: Person) => ({ person }), down: ({ person }: { person: Person }) => person }
  const encoding = versioned({ schema: 1 }, { 1: {}, 2: split, 3: nested })
  const stored = encoding.encode({ person: ada })
  t.equal(new TextDecoder().decode(stored), '{"name":"Ada Lovelace"}')
  t.deepEqual(encoding.decode(stored), { person: ada })
})
