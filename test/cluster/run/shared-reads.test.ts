/** A program's repeated reads save messages, and are never stale. */
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { testIf } from '../../support/conditional-test.ts'
import type { Machine } from '../../support/program/machines.ts'
import { loneMachine, pidOf, trio } from '../../support/program/machines.ts'
import { pollingWriter } from '../../support/program/polling.ts'
import { pouchdbServer } from '../../support/program/real-programs.ts'
import { statusWhen } from '../../support/program/status.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 600_000
/** Unlike the admin token, it may write while the program runs. */
const DATA_TOKEN = '0123456789abcdef'.repeat(2)

test('a polling program sees each acknowledged write, even if it or its supervisor is frozen meanwhile', { timeout }, async t => {
  const acknowledged = join(await tempDirectory(t), 'acknowledged')
  writeFileSync(acknowledged, '0')
  const { machines, all, active } = await trio(t, `
    const db = new ClassicLevel('db'); await db.open()
    console.log('up', process.pid)
    // While this stays open, equal iterators can share its snapshot.
    let first = db.values()
    for (let [turn, last] = [0, -1]; ; turn++) {
      const floor = Number(fs.readFileSync(${JSON.stringify(acknowledged)}, 'utf8'))
      const found = Number((turn % 2 === 0 ? await db.get('k') : (await db.values().all())[0]) ?? 0)
      if (found < floor) console.log('stale', found, floor)
      if (found !== last) console.log('saw', last = found)
      if (turn % 50 === 0) first = await first.close().then(() => db.values())
      if (turn % 10 === 0) await sleep(1)
    }`, { env: { QUORUM_LEVEL_DATA_TOKENS: DATA_TOKEN } })
  const operator = machines.find((_, i) => all[i] !== active) as Machine
  const [program, supervisor] = [await pidOf(active), active.child.pid as number]
  for (const [i, frozen] of [undefined, program, undefined, supervisor].entries()) {
    await eventually(() => all.some(({ stdout }) => stdout.includes(`saw ${i}`)), 120_000)
    if (frozen !== undefined) process.kill(frozen, 'SIGSTOP')
    const { code, stderr } = await operator.command(
      ['put', operator.monitor, 'k', String(i + 1), '--sublevel', 'db', '--yes'], { env: { QUORUM_LEVEL_ADMIN_TOKEN: DATA_TOKEN } }
    )
    t.equal(code, 0, stderr)
    writeFileSync(`${acknowledged}~`, String(i + 1))
    renameSync(`${acknowledged}~`, acknowledged)
    await delay(300)
    if (frozen !== undefined) process.kill(frozen, 'SIGCONT')
  }
  await eventually(() => all.some(({ stdout }) => stdout.includes('saw 4')), 120_000)
  t.same(all.flatMap(({ stdout }) => stdout.match(/stale.*/) ?? []), [])
})

test('a supervisor that waits for the directory revokes the lease of a program whose supervisor and guard are killed', { timeout }, async t => {
  const machine = (await loneMachine(t)).install(`const db = new ClassicLevel('db')
    console.log('up', process.ppid)
    for (;; await sleep(20)) await db.get('k')`)
  const first = machine.alone()
  const guard = await pidOf(first)
  const term = readdirSync(machine.directory).find(name => name.startsWith('quorum-level-term-')) as string
  await using lease = await open(join(machine.directory, term, 'lease'))
  const second = machine.alone()
  await second.until(() => /another process/i.test(second.stderr))
  await eventually(async () => (await lease.stat()).size > 0)
  process.kill(guard, 'SIGSTOP')
  first.child.kill('SIGKILL')
  process.kill(guard, 'SIGKILL')
  await second.prints(/up/)
  t.equal((await lease.stat()).size, 0)
})

test('no read is stale across a switchover, or around a script', { timeout }, async t => {
  const { code, raise, published } = await pollingWriter(t)
  const { machines, all, active } = await trio(t, code)
  const other = machines.find((_, i) => all[i] !== active) as Machine
  await statusWhen(other, ({ program }) => program?.standbys.length === 2)
  const steer = async (action: string): Promise<void> => {
    const { code, text } = await other.steer(action)
    t.equal(code, 0, text)
  }
  await steer('switchover')
  await eventually(() => readFileSync(published, 'utf8') === '2', 120_000)
  await steer('stop')
  const script = other.exec(raise)
  t.equal(await script.exited, 0, script.stderr)
  await steer('start')
  await eventually(() => readFileSync(published, 'utf8') === '4', 120_000)
  t.same([...all, script].flatMap(({ stdout }) => stdout.match(/stale.*/) ?? []), [])
})

test('no read is answered long after the supervisor has frozen, since another machine may take over', { timeout }, async t => {
  const supervisor = (await loneMachine(t)).install(`
    const db = new ClassicLevel('db'); await db.open()
    process.on('SIGUSR2', async () => {
      const asked = db.get('k').then(() => 'answered')
      console.log(await Promise.race([asked, sleep(500, 'waits')]))
      console.log(await asked)
    })
    for (let i = 0; i < 100; i++) await db.get('k')
    console.log('up', process.pid); stay()`).alone()
  const pid = await pidOf(supervisor)
  supervisor.child.kill('SIGSTOP')
  defer(t, () => { supervisor.child.kill('SIGCONT') })
  // A lease of the node lasts 600 ms.
  await delay(600)
  process.kill(pid, 'SIGUSR2')
  t.equal((await supervisor.prints(/waits|answered/))[0], 'waits')
  supervisor.child.kill('SIGCONT')
  await supervisor.prints(/answered/)
})

test("a thread sees another's writes, and its iterators do not see later ones", { timeout }, async t => {
  const { ending, stdout } = await (await loneMachine(t)).once(`
    const { isMainThread, parentPort } = await import('node:worker_threads')
    const db = new ClassicLevel('db', { multithreading: true }); await db.open()
    if (isMainThread) {
      const [worker, wrong] = [new Worker('./app.mjs'), []]
      await db.put('k', '0')
      for (let i = 1; i <= 50; i++) {
        for (let repeats = 0; repeats < 4; repeats++) await db.get('k')
        const before = [db.values(), db.values()]
        worker.postMessage(String(i))
        await once(worker, 'message')
        const found = [await db.get('k'), await db.values().all(), await before[0].all(), await before[1].all()].join()
        if (found !== [i, i, i - 1, i - 1].join()) wrong.push(found)
      }
      console.log(wrong)
      process.exit()
    }
    parentPort.on('message', value => db.put('k', value).then(() => parentPort.postMessage('')))`)
  t.match(ending, /exited with code 0/)
  t.equal(stdout, '[]\n')
})

testIf(process.platform === 'linux', '/proc')("pouchdb-server's _bulk_docs reads a design document once, and not for each document", { timeout }, async t => {
  const { project, declaration, files = [], start } = pouchdbServer()
  const [port] = await freePorts(1) as [number]
  const flags = [declaration, 'data', ...files]
  const supervisor = (await loneMachine(t, flags, project)).alone({ flags, ...start(port) })
  const call = (method: string, path: string, body = {}): Promise<boolean> => fetch(`http://127.0.0.1:${port}/shop${path}`, {
    method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body)
  }).then(response => response.text().then(() => response.ok), () => false)
  await eventually(() => call('PUT', ''), timeout)
  t.ok(await call('PUT', '/_design/d', { views: { v: { map: 'function (doc) { emit(doc._id) }' } } }))
  const { program } = supervisor
  const sent = (): number => Number(/syscw: (\d+)/.exec(readFileSync(`/proc/${program}/task/${program}/io`, 'latin1'))?.[1])
  const counts: number[] = []
  for (let round = 0; round < 5; round++) {
    const before = sent()
    t.ok(await call('POST', '/_bulk_docs', { docs: Array.from({ length: 100 }, (_, i) => ({ _id: `${round}.${i}` })) }))
    counts.push(sent() - before)
  }
  t.ok(Math.max(...counts) <= 150, `it has sent ${counts.join(', ')} messages, and 1.2.0 sent 603`)
})
