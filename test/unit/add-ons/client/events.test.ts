/** A client's events, its logger, and its tracing channel. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { mock } from 'node:test'
import test from 'tape'
import { secrets, servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

test('a client emits the events of a node, and logs them', { timeout }, async (t) => {
  const { a, client, transport, wires } = await servedCluster(t)
  const [events, lines]: [string[], string[]] = [[], []]
  const log = (level: string) => (text: string) => { lines.push(`${level} ${text}`) }
  const logger = { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') }
  let isDown = false
  const db = client({
    peers: ['db:1'],
    logger,
    transport (_port, host) {
      if (isDown || host !== 'db') throw new Error('refused')
      return transport(a.port, '127.0.0.1')
    }
  })
  for (const name of ['ready', 'notready', 'connect', 'disconnect', 'reconnect']) {
    db.on(name, (...args) => { if (args[0] !== '127.0.0.1') events.push([name, ...args].join(' ')) })
  }
  const errors: string[] = []
  db.on('error', t.error)
  db.on('connectionError', ({ code, message }) => errors.push(`${code} ${message}`))
  await db.put('private key', 'private value')
  isDown = true
  wires.at(-1)?.dropClient()
  await eventually(() => events.includes('disconnect db 1'))
  t.deepEqual(errors, [], 'the loss of an idle connection is no error')
  db.once('notready', () => { isDown = false })
  await db.get('private key')
  await db.close()
  t.deepEqual(events.filter(event => !event.startsWith('reconnect')), [
    'connect db 1', 'ready', 'disconnect db 1', 'notready', 'connect db 1', 'ready', 'disconnect db 1', 'notready'
  ])
  t.equal(events[3], 'reconnect db 1')
  t.equal(errors[0], 'LEVEL_CONNECTION_LOST Cannot connect to db:1: refused')
  t.ok(lines.includes('info quorum-level: connect {"address":"db:1"}'))
  t.ok(lines.some(line => /^warn quorum-level: notready .*db:1: refused/.test(line)))
  t.notOk(lines.some(line => line.includes('private') || line.includes(secrets.all)))
})

test('an error without a listener goes to the logger once, and never to the console', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const printed = (['log', 'info', 'warn', 'error'] as const).map(name => mock.method(console, name, () => {}))
  const lines: string[] = []
  const logger = { debug () {}, info () {}, warn () {}, error (text: string) { lines.push(text) } }
  const options = { peers: [`127.0.0.1:${a.port}`], secret: 'a secret that no node knows' }
  const results = await Promise.all([options, { ...options, logger }].map(each => errorCode(client(each).get('key'))))
  const texts = printed.flatMap(method => method.mock.calls.map(call => String(call.arguments[0])))
  mock.restoreAll()
  t.deepEqual(results, ['LEVEL_UNAUTHORIZED', 'LEVEL_UNAUTHORIZED'])
  t.deepEqual(texts.filter(text => text.includes('Cannot connect')), [])
  t.deepEqual(lines.map(line => line.includes('does not know this secret')), [true])
})

test('each call is published on the tracing channel, in its context, without its data', { timeout }, async (t) => {
  const { client, wires } = await servedCluster(t)
  const [db, reader] = [client(), client({ secret: secrets.reading })]
  await Promise.all([db.open(), reader.open()])
  const storage = new AsyncLocalStorage<string>()
  const [started, ended]: [string[], any[]] = [[], []]
  const subscribers = {
    start ({ operation }: any) { started.push(`${storage.getStore()}: ${operation}`) },
    asyncEnd (call: object) { ended.push(call) }
  }
  const channel = tracingChannel('quorum-level:client')
  channel.subscribe(subscribers as never)
  defer(t, () => { channel.unsubscribe(subscribers as never) })
  const calls: Array<[string, () => Promise<unknown>, unknown]> = [
    ['ready', () => db.ready(), undefined],
    ['write', () => db.put('key', 'value'), undefined],
    ['get', () => db.get('key'), 'value'],
    ['getMany', () => db.getMany(['key']), ['value']],
    ['hasMany', () => db.has('key'), true],
    ['iterator', () => db.values().all(), ['value']],
    ['transaction', () => db.transaction(() => 'result'), 'result'],
    ['increment', () => db.increment('n'), 1],
    ['timeLeft', () => db.timeLeft('key'), null],
    ['sync', () => db.sync(), undefined]
  ]
  for (const [name, call, expected] of calls) t.deepEqual(await storage.run(name, call), expected, name)
  t.deepEqual(started, calls.map(([name]) => `${name}: ${name}`))
  const address = `127.0.0.1:${wires[0]?.port}`
  t.ok(ended.every(call => call.client === db))
  t.deepEqual(ended.map(({ client, ...call }) => call), calls.map(([operation]) => ({ operation, address, result: undefined })))
  t.equal(await errorCode(reader.put('key', 'value')), 'LEVEL_UNAUTHORIZED')
  t.equal(ended.at(-1).error.code, 'LEVEL_UNAUTHORIZED')
})
