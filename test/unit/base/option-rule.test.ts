/** Every public call treats its options by one rule: see "Options" in docs/reference/README.md. The types list the calls. */
import { once } from 'node:events'
import { createServer, IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { listOptionCalls } from '../../support/option-calls.ts'
import { cluster, defer, tempDirectory } from '../../support/toolkit.ts'
import { wholeApi } from '../../support/whole-api.ts'

type Options = Record<string, unknown>

interface Call {
  run (options: any): unknown
  /** The options without which the call throws a TypeError. */
  readonly required?: Options
  /** abstract-level hands this call's options to hooks and stores. */
  readonly passesForeign?: boolean
  /** For nested options, which the types do not list. */
  readonly names?: readonly string[]
  /** A TypeError from a bad option may come after the call has returned. */
  readonly isLate?: boolean
}

/** The calls that the rule does not concern, and why. */
const exempt: Record<string, string> = {
  'AbstractLevel.open': "the store's options",
  'AbstractLevel.snapshot': "the store's options",
  'AbstractLevel.defer': 'for implementers of stores',
  'AbstractLevel.deferAsync': 'for implementers of stores',
  'EventualReplicator.leave': 'always rejects',
  'EventualReplicator.removePeer': 'always rejects',
  'new ReplicatorError': 'the properties of an error',
  'new TableError': 'the properties of an error',
  'new SimMachine': 'made by addMachine()',
  'new SimLevel': "made by a machine, with the store's options",
  'SimMachine.program': 'a property that holds a class'
}

/** The options that protect or confine, and the calls in which an option of that name does neither. */
const ofOneKey = /\.(get|getMany|has|hasMany|put|del|batch|increment|timeLeft)\b/
const protections: Record<string, RegExp> = {
  secret: /^$/, tls: /^$/, https: /^$/, token: /^$/, key: /^table|^Table/, session: /SessionStore/, db: ofOneKey, sublevel: ofOneKey
}

/** The options that a database adds to those of abstract-level. */
const ours = ['ifAbsent', 'ifValue', 'db', 'sublevel', 'ttlMs', 'ephemeral', 'keepTtl', 'idempotencyKey']

const secret = 'the secret of the clients'
const logger = { debug () {}, info () {}, warn () {}, error () {} }
const memberOptions = { secret: 'the secret of the members', logger }
const nothing = (): void => {}

/** The calls of these methods, each with its arguments before the options. */
function methodsOf (owner: string, object: any, methods: Record<string, unknown[]>, more: Partial<Call> = {}) {
  return Object.entries(methods).map(([name, args]): [string, Call] =>
    [`${owner}.${name}`, { run: options => object[name](...args, options), ...more }])
}

const put = { type: 'put', key: 'k', value: '1' }
const ofTransactions = {
  get: ['k'], getMany: [['k']], has: ['k'], hasMany: [['k']], iterator: [], keys: [], values: [], put: ['k', '1'], del: ['k'], batch: [[put]], clear: []
}
const ofBoth = { transaction: [nothing], increment: ['n', 1], timeLeft: ['k'], changes: [], task: [nothing], ready: [] }

/** A way to make each call. A title may occur several times, as for a node and an observer. */
async function callsOf (t: Test): Promise<Array<[string, Call]>> {
  const api = await wholeApi()
  const nodes = await cluster(t, { ...memberOptions, minConsensus: 1 })
  const [{ replicator, db }, observer] = [nodes.a, nodes.start('d', { role: 'observer', minConsensus: undefined })]
  const folder = await tempDirectory(t)
  replicator.setMaxListeners(0)
  api.serve(replicator, { clients: [{ secret }] })
  const connection = { secret, logger, transport: () => replicator.createServer() }
  const client = api.connect(connection)
  const streams = api.live(replicator, { secret })
  const stream = { user: 'ann', db: db.sublevel('todos') }
  const fetch = (url: string, init: RequestInit) => streams.response(new Request(url, init), stream)
  const mirror = (options: object) => api.mirror(new MemoryLevel(), 'http://127.0.0.1/live', options)
  const copy = await mirror({ user: 'ann', fetch, mutators: {} })
  const [rows, jobs] = [api.table(replicator, 'rows', { key: ['id'], indexes: { name: { fields: ['name'], unique: true } } }), api.queue(replicator, 'jobs')]
  await Promise.all([rows.ready(), observer.replicator.ready()])
  const { position } = (await replicator.changes({ live: false }).next()).value
  const term = await new Promise<any>(resolve => {
    api.runActive(replicator, 'active', (signal: AbortSignal, term: unknown) => {
      resolve(term)
      return once(signal, 'abort')
    }, { onClose: 'resolve' })
  })
  defer(t, () => Promise.all([client.close(), copy.close(), streams.close()]))

  /** A node of its own, for a call that changes it. */
  function alone (options: object = memberOptions): any {
    const db = new MemoryLevel()
    defer(t, () => db.close())
    return api.Replicator(db, options)
  }
  const closing = (resource: any): any => {
    defer(t, () => resource.close())
    return resource
  }
  const exchange = (options: object): any => closing(api.exchange(alone(), options))
  const sim = (): any => new api.SimCluster({ seed: 1, names: ['a'] })
  const started = (): any => {
    const [machine] = sim().machines
    machine.start()
    return machine
  }
  /** Simulated time stands still, so only a refusal settles. */
  const refusalOnly = (call: Promise<unknown>) => Promise.race([call, setImmediate()])
  const eventual = alone({ minConsensus: 0, consistency: 'eventual', logger })
  const listening = { required: { port: 0, host: '127.0.0.1' } }
  const databases = [db, db.sublevel('a').sublevel('b'), observer.db, client, client.sublevel('a')]
  const of = (run: Call['run'], required: Options = {}, more: Partial<Call> = {}): Call => ({ run, required, ...more })
  const nested = (names: string, run: Call['run'], required: Options = {}): Call => of(run, required, { names: names.split(' ') })
  const foreign = { passesForeign: true }
  let locks = 0

  return [
    ...databases.flatMap(each => methodsOf('AbstractLevel', each, { ...ofTransactions, getSync: ['k'], sublevel: ['s'] }, foreign)),
    ...[replicator, observer.replicator, client].flatMap(owner => Object.entries({ ...ofTransactions, timeLeft: ['k'] })
      .map(([name, args]): [string, Call] => [`Transaction.${name}`, {
        run: options => owner.transaction(async (tx: any) => { await tx[name](...args, options) }),
        passesForeign: name !== 'timeLeft',
        isLate: true
      }])),
    ...[replicator, observer.replicator].flatMap(each => methodsOf('DatabaseReplicator', each, {
      ...ofBoth, put: ['k', '1'], del: ['k'], batch: [[put]], log: [position], removePeer: ['nobody']
    })),
    ...['leave', 'release', 'scrub', 'erase'].map((name): [string, Call] => [`DatabaseReplicator.${name}`, of(o => alone()[name](o))]),
    ...methodsOf('EventualReplicator', eventual, { transaction: [nothing] }),
    ...methodsOf('Client', client, ofBoth),
    ...methodsOf('Table', rows, { insert: [{ id: 1 }], put: [{ id: 1 }], update: [1, nothing], upsert: [1, () => ({ id: 1 })], putMany: [[]] }),
    ...methodsOf('Table', rows, { get: [1], getMany: [[1]], getBy: ['name', 'ann'], find: ['name'], iterate: ['name'], count: ['name'] }),
    ...methodsOf('Table', rows, { ready: [], del: [1], drop: ['none'], check: [] }),
    ...methodsOf('Table', rows, { delMany: ['name'] }, { required: { eq: ['ann'] } }),
    ['Table.updateMany', { run: options => rows.updateMany('name', options, nothing), required: { eq: ['ann'] } }],
    ...methodsOf('Queue', jobs, { add: [1], schedule: ['s', '0 0 1 1 *', 1], unschedule: ['s'], counts: [], list: ['waiting'], dead: [] }),
    ...methodsOf('Queue', jobs, { pause: [], resume: [], revive: ['id'], deleteDead: ['id'], cancel: ['id'], runNow: ['id'] }),
    ...methodsOf('Copy', copy, { sync: [], cancel: ['id'] }),
    ...Object.entries({
      Replicator: of(alone),
      'Replicator, eventual': of(o => alone(typeof o === 'object' ? { ...o, consistency: 'eventual' } : o)),
      'Replicator, autopilot': nested('members deadAfterMs', autopilot => alone({ name: 'a', autopilot, logger }), { members: 3 }),
      'Replicator, schema': nested('newest oldest', schema => alone({ schema }), { newest: 2, oldest: 1 }),
      'Replicator, tls': nested('caFile requestCert', tls => alone({ tls: typeof tls === 'object' ? tls : 'on', logger })),
      'DatabaseReplicator.listen': of(o => alone().listen(o), listening.required),
      connect: of(o => closing(api.connect(o)), connection, foreign),
      'connect, with a URL': of(o => closing(api.connect('quorum-level://127.0.0.1:1', o)), connection, foreign),
      serve: of(o => api.serve(alone(), o), { clients: [{ secret }] }),
      'serve, a client': nested('secret sublevel readOnly', each => api.serve(alone(), { clients: [each] }), { secret }),
      monitor: of(o => api.monitor(replicator, o)),
      'monitor, a token': nested('token sublevel readOnly', each => api.monitor(replicator, { dataTokens: [each] }), { token: '5f1c0e7a9b3d4c2e8f6a1b0d7c9e3f42' }),
      versioned: nested('encoding up down', version => api.versioned(replicator, { 1: version })),
      compatLevel: of(o => api.compatLevel(oldStore, o), {}, foreign),
      ...Object.fromEntries(['acquire', 'tryAcquire'].map(name => [name, of(o => api[name](replicator, `lock ${locks++}`, o))])),
      ...Object.fromEntries(['runOnOne', 'runActive'].map(name => [name, of(o => api[name](replicator, `lock ${locks++}`, nothing, o))])),
      'Term.open': of(o => term.open(o), {}, foreign),
      table: of(o => api.table(replicator, 'other', o)),
      queue: of(o => api.queue(replicator, 'other', o)),
      'Queue.work': of(o => closing(api.queue(replicator, 'idle').work(nothing, o))),
      live: of(o => closing(api.live(replicator, o)), { secret }),
      'LiveStreams.response': of(o => streams.response(new Request('http://127.0.0.1/live'), o), stream),
      'LiveStreams.serve': of(o => {
        const request = Object.assign(new IncomingMessage(new Socket()), { method: 'PUT', url: '/live' })
        return streams.serve(request, new ServerResponse(request), o)
      }, stream),
      mirror: of(o => mirror(o).then(closing), { user: 'ann', fetch }),
      collection: of(o => api.collection(copy, o)),
      archive: of(o => api.archive(alone(), `${folder}/${locks++}`, o).close()),
      dump: of(o => api.dump(db, o)),
      load: of(o => api.load(db, [], o)),
      prune: of(o => api.prune(`${folder}/none`, o), { keepMs: 1 }),
      ...Object.fromEntries(['branches', 'verify'].map(name => [name, of(o => api[name](`${folder}/none`, o))])),
      ...Object.fromEntries(['restore', 'restoreIfEmpty'].map(name => [name, of(api[name], { folder: `${folder}/none`, into: new MemoryLevel() })])),
      restoreRange: of(api.restoreRange, { folder: `${folder}/none`, into: replicator }),
      s3: of(api.s3, { bucket: 'bucket', endpoint: 'http://127.0.0.1:1', credentials: { accessKeyId: 'a', secretAccessKey: 's' } }),
      exchange: of(exchange, { gte: 'a' }),
      'Exchange.listen': of(o => exchange({ gte: 'a', secret }).listen(o), listening.required),
      'Exchange.flush': of(o => exchange({ gte: 'a' }).flush(o)),
      ...Object.fromEntries(['KeyvStore', 'SessionStore', 'RateLimitStore'].map(name => [`new ${name}`, of(o => new api[name](alone(), o))])),
      fastifyStore: of(o => api.fastifyStore(alone(), o)),
      readLog: of(o => api.readLog(folder, o)),
      httpTransport: of(api.httpTransport),
      attach: of(o => api.attach(replicator, createServer(), o)),
      webSocketTransport: of(api.webSocketTransport, { WebSocket: class {} }),
      suite: of(api.suite, { test: new Proxy(nothing, { get: () => nothing }), listen: nothing, transport: nothing, database: nothing }),
      'new SimCluster': of(o => new api.SimCluster(o), { seed: 1, names: ['a'] }),
      'SimCluster.addMachine': of(o => sim().addMachine('b', ['a'], o).start()),
      'SimMachine.leave': of(o => refusalOnly(started().leave(o))),
      'SimMachine.removePeer': of(o => refusalOnly(started().removePeer('b', o))),
      'new World': of(o => new api.World(1, o)),
      'new Fabric': of(o => new api.Fabric(new api.World(1), o))
    })
  ]
}

/** Passes the first check of `compatLevel()`, which then looks at its options. */
const oldStore = new Proxy({}, { get: (_, name) => name === 'prefix' ? undefined : nothing, has: () => true })

/** The message of the call's TypeError; null if it accepts the options, even if it then fails for another reason. */
async function refusalOf ({ run, isLate }: Call, options: unknown, isAsync: boolean): Promise<string | null> {
  let hasReturned = false
  try {
    const result: any = run(options)
    hasReturned = true
    // A generator begins at its first item.
    await (result?.[Symbol.toStringTag] === 'AsyncGenerator' ? result.next().finally(() => result.return()) : result)
    return null
  } catch (error) {
    if (!(error instanceof TypeError)) return null
    return isAsync && !hasReturned && isLate !== true ? 'thrown, not rejected' : error.message
  }
}

/** As people misspell a name: in the wrong case, or with one letter too many. */
const nearMissesOf = (name: string): string[] => [name.replace(/[a-z]$/, letter => letter.toUpperCase()), ...name.length > 4 ? [`${name}x`] : []]

test('each public call refuses the options that it cannot honour', { timeout: 300_000 }, async (t) => {
  const declared = listOptionCalls()
  const calls = await callsOf(t)
  const titles = new Set([...calls.map(([title]) => title), ...Object.keys(exempt)])
  t.deepEqual([...declared.keys()].filter(title => !titles.has(title)), [], 'each call of the types is tried')
  t.deepEqual(Object.keys(exempt).filter(title => !declared.has(title)), [], 'each exempt call exists')

  for (const [title, call] of calls) {
    const { required = {}, passesForeign = false } = call
    const known = call.names === undefined ? declared.get(title.replace(/,.*/, '')) : { names: call.names, isAsync: false }
    if (known === undefined) throw new Error(`The types have no call ${title} with options`)
    const names = [...known.names]
    const isOfLevel = passesForeign && !title.startsWith('connect')
    const wrong: string[] = []
    async function expect (given: unknown, pattern: string | null): Promise<void> {
      const options = typeof given === 'object' ? { ...required, ...given } : given
      const message = await refusalOf(call, options, known?.isAsync === true)
      const isRight = pattern === null ? message === null : message !== null && new RegExp(pattern).test(message)
      if (!isRight) wrong.push(`${typeof given === 'object' ? Object.entries(given as object).join(' ') : 'a callback'}: ${message ?? 'accepted'}`)
    }

    await expect({}, null)
    await expect({ zebra: 1 }, passesForeign ? null : 'zebra')
    if (title !== 'AbstractLevel.sublevel') await expect(nothing, '^(?!thrown)')
    for (const name of isOfLevel ? [...ours, 'keyEncoding', 'valueEncoding'] : names) {
      for (const typo of nearMissesOf(name)) await expect({ [typo]: 1 }, `'${typo}'`)
    }
    for (const name of ours.filter(name => !names.includes(name))) await expect({ [name]: name === 'db' || name === 'sublevel' ? {} : 1 }, `'${name}'|replicated`)
    for (const name of names.filter(name => protections[name]?.test(title) === false)) await expect({ [name]: undefined }, name)
    t.deepEqual(wrong, [], title)
  }
})
