/** One node with a small heap, one greedy client after the other, and a modest client beside them. */
import type { ChildProcess } from 'node:child_process'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import test from 'tape'
import { connect } from '../../lib/add-ons/client/index.ts'
import type { ClientStats } from '../../lib/add-ons/serve/index.ts'
import { bundle } from '../support/cluster/compile.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'

/** The heap, the limits on answers, handles and reads, the store's mapped files, and garbage. */
const RESIDENT_MIB_MAX = 1536
const GREEDY_MS = 2000

test('a node with 256 MB of heap outlives each greedy client, and serves a modest one', { timeout: 600_000 }, async t => {
  const script = join(bundle({ program: 'test/support/greedy-process.ts' }), 'program.js')
  const directory = await tempDirectory(t)
  const start = (args: string[], execArgv: string[] = []) => {
    const child = fork(script, args, { execArgv })
    const exited = once(child, 'exit')
    const stop = async () => { child.kill('SIGKILL'); await exited }
    defer(t, stop)
    return { child, stop, next: <T>() => nextMessage<T>(child, exited) }
  }
  const node = start(['node', directory], ['--max-old-space-size=256'])
  const port = await node.next<number>()
  const stats = () => {
    node.child.send('stats')
    return node.next<ClientStats & { peakMib: number }>()
  }
  const modestClient = () => {
    const db = connect({ peers: [`127.0.0.1:${port}`], secret: 'the secret of the modest client', timeoutMs: 60_000, failureTimeoutMs: 60_000 })
    defer(t, () => db.close())
    return db
  }
  const db = modestClient()
  const feed = db.changes({ gte: 'key', lte: 'key' })
  await feed.next()

  let count = 0
  /** Rejects if any kind of call fails, or gives a wrong result. */
  const useModestly = async () => {
    const [value, newcomer] = [String(++count), modestClient()]
    await db.put('key', value)
    let item
    do item = (await feed.next()).value; while (item.changes?.length === 0)
    const found = [
      await newcomer.get('key'), (await db.values().all())[0], await db.transaction(tx => tx.get('key')),
      item.changes?.[0].value ?? item.entries[0][1]
    ]
    await newcomer.close()
    if (found.some(each => each !== value)) throw new Error(`Read ${found.join()} in place of ${value}`)
  }

  for (const name of await start(['list']).next<string[]>()) {
    const [before, rounds] = [await stats(), count]
    const greedy = start([name, String(port)])
    const phase = { isOver: false }
    const flooded = greedy.next().then(() => wait(GREEDY_MS)).finally(() => { phase.isOver = true })
    await Promise.all([flooded, (async () => {
      while (!phase.isOver) await useModestly().then(() => wait(20))
    })()])
    const { calls, peakMib, pending, handles } = await stats()
    await greedy.stop()
    const seen = `${calls - before.calls} calls, ${pending} pending, ${handles} handles, ${count - rounds} modest rounds`
    t.ok(peakMib < RESIDENT_MIB_MAX, `${name}: at most ${Math.round(peakMib)} MiB resident so far; ${seen}`)
    await eventually(async () => {
      const { clients, pending, handles } = await stats()
      return clients <= 1 && pending <= 1 && handles <= 1
    })
  }
})

async function nextMessage<T> (child: ChildProcess, exited: Promise<unknown[]>): Promise<T> {
  const failed = exited.then(how => { throw new Error(`${child.spawnargs.at(-2)} has exited: ${how.join(' ')}`) })
  return (await Promise.race([once(child, 'message'), failed]))[0] as T
}
