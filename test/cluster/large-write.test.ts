import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Replicator } from '../../index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { bundle } from '../support/cluster/compile.ts'
import { defer, tempDirectory } from '../support/toolkit.ts'

const timeoutMs = 600_000
const secret = 'the-secret-of-this-test'
/** As objects, these operations take more than the node's heap. */
const COUNT = 200_000

test('a node with a small heap passes on a write of very many keys', { timeout: timeoutMs }, async t => {
  const directory = await tempDirectory(t)
  const store = new ClassicLevel(join(directory, 'db'))
  const replicator = Replicator(store, { writeTimeoutMs: timeoutMs })
  const sync = exchange(replicator, { db: replicator.db, folder: join(directory, 'shared') })
  await sync.flush()
  await sync.close()
  let since
  for await (const { position } of replicator.changes({ live: false })) since = position
  await store.batch(Array.from({ length: COUNT }, (_, i) => ({ type: 'put', key: String(i), value: `v${i}` })))
  await store.close()

  const [port = 0] = await freePorts(1)
  const program = join(bundle({ program: 'test/support/large-write-process.ts' }), 'program.js')
  const execArgv = ['--max-old-space-size=48', '--max-semi-space-size=2']
  const child = fork(program, [directory, String(port), secret], { execArgv, stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
  const ended = text(child.stderr!).then(log => `the node has ended: ${/FATAL ERROR.*/.exec(log)?.[0] ?? log}`)
  defer(t, async () => {
    child.kill('SIGKILL')
    await ended
  })
  t.same(await Promise.race([ended, once(child, 'message').then(([message]) => message)]), 'exchanged', 'to an exchange')

  const client = connect({ peers: [{ host: '127.0.0.1', port }], secret, timeoutMs })
  defer(t, () => client.close())
  const followed = client.changes({ since }).next().then(({ value: { changes } }) =>
    changes.filter(({ key, value }: { key: string, value: string }, i: number) => key === String(i) && value === `v${i}`).length)
  t.equal(await Promise.race([ended, followed]), COUNT, "to a client's feed")
})
