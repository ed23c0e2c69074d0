import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'

const timeout = 20_000

test('a logger gets what happens, and errors that nobody listens to', { timeout }, async (t) => {
  const lines: string[] = []
  const log = (level: string) => (text: string): void => { lines.push(`${level} ${text}`) }
  const logger = { debug: log('debug'), info: log('info'), warn: log('warn'), error: log('error') }
  const replicator = Replicator(new MemoryLevel(), { name: 'berlin', durability: 'memory', logger })
  await replicator.ready()
  t.ok(lines.some(line => line.startsWith('info quorum-level (berlin): ready {"epoch":1,')), 'it is ready')
  await replicator.db.put('secret', 'value', { sync: true } as never)
  t.ok(lines.some(line => line.startsWith("warn quorum-level (berlin): The option 'sync'")), 'a warning')
  t.notOk(lines.some(line => line.includes('secret')), 'no keys')
  lines.length = 0
  await replicator.close()
  t.notOk(lines.some(line => /^(warn|error)/.test(line)), 'an end in order is nothing to warn of')
  t.ok(lines.some(line => line.startsWith('info quorum-level (berlin): stop ')), 'it has stopped')
})

test('errors without a listener: told once, there or on the console', { timeout: 2 * timeout }, async (t) => {
  const errors: string[] = []
  const error = (text: string): void => { errors.push(text) }
  const { error: original } = console
  t.teardown(() => { console.error = original })
  console.error = error
  const none = (): void => {}
  for (const options of [{}, { logger: { debug: none, info: none, warn: none, error } }]) {
    const replicator = Replicator(new MemoryLevel(), {
      ...options, peers: [{ host: 'nowhere', port: 1 }], transport: () => { throw new Error('no such host') }
    })
    // That lasts.
    while (errors.length === 0) await new Promise<void>(resolve => { replicator.once('reconnect', () => { resolve() }) })
    await replicator.close()
    t.deepEqual(errors.splice(0).filter(text => text.includes('no such host')).length, 1)
  }
})

test('a logger that throws does not disturb, and what is none is refused', { timeout }, async (t) => {
  t.throws(() => Replicator(new MemoryLevel(), { logger: { info () {} } as never }), /'logger' must be an object with the methods/)
  const thrown: Error[] = []
  const onError = (error: Error): void => { thrown.push(error) }
  process.on('uncaughtException', onError)
  const fail = (): void => { throw new Error('the disk of the logs is full') }
  const replicator = Replicator(new MemoryLevel(), { logger: { debug: fail, info: fail, warn: fail, error: fail } })
  await replicator.db.put('a', 'b')
  t.equal(await replicator.db.get('a'), 'b')
  await replicator.close()
  await new Promise(resolve => { setImmediate(resolve) })
  process.off('uncaughtException', onError)
  t.ok(thrown.length > 0 && thrown.every(({ message }) => message === 'the disk of the logs is full'), 'it is thrown in a turn of its own')
})
