/** What a program keeps open or reads at once cannot exhaust its supervisor. */
import { readFileSync } from 'node:fs'
import test from 'tape'
import { testIf } from '../../support/conditional-test.ts'
import { loneMachine } from '../../support/program/machines.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const nodeFlags = ['--max-old-space-size=96', '--max-semi-space-size=4']

test('forgotten iterators fit a small heap, and keep their place', { timeout }, async t => {
  const { ending, stdout } = await (await loneMachine(t)).once(`${OPEN}
    await db.batch(Array.from({ length: 300 }, (_, i) => ({ type: 'put', key: String(1000 + i), value: 'old' })))
    const iterators = []
    const query = async (_, i) => {
      const iterator = db.iterator()
      iterators.push(iterator)
      await iterator.nextv(i === 0 ? 200 : 2)
    }
    for (let round = 0; round < 200; round++) await Promise.all([db.put('1299', 'round ' + round), ...Array.from({ length: 100 }, query)])
    const rest = await iterators[101].all()
    console.log(rest.length, rest[0], rest.at(-1))`, { nodeFlags })
  t.match(ending, /exited with code 0/)
  t.equal(stdout, "298 [ '1002', 'old' ] [ '1299', 'round 1' ]\n")
})

test('a program whose snapshots exceed the bound is restarted, and its node stays', { timeout }, async t => {
  const supervisor = (await loneMachine(t)).install(`${OPEN}
    console.log('starts')
    for (; ; await db.get('k')) for (let i = 0; i < 1000; i++) db.snapshot()`).alone({ nodeFlags })
  t.match(await supervisor.programEnds(), /open iterators and snapshots take \d+ MiB/)
  await supervisor.prints(/starts\nstarts/)
  t.equal(await supervisor.stop(), 0)
})

test('so is one that forgets an iterator after each write', { timeout }, async t => {
  const supervisor = (await loneMachine(t)).install(`${OPEN}
    console.log('starts')
    for (let i = 0; ; i++) await Promise.all([db.put('k' + i % 100, 'v'.repeat(200)), db.iterator().next()])`).alone({ nodeFlags })
  t.match(await supervisor.programEnds(timeout), /open iterators and snapshots take \d+ MiB.*has to close them/)
  await supervisor.prints(/starts\nstarts/)
  t.equal(await supervisor.stop(), 0)
})

testIf(process.platform === 'linux', '/proc')('getMany() of large values holds few of them at a time', { timeout }, async t => {
  const machine = await loneMachine(t)
  await machine.once(`${OPEN}await db.put('large', 'v'.repeat(8e6))`)
  const supervisor = machine.install(`${OPEN}
    const reads = Array.from({ length: 8 }, () => db.getMany(Array(16).fill('large'), { valueEncoding: 'buffer' }).then(all => all.length))
    block(1000)
    console.log('read', String(await Promise.all(reads)))
    stay()`).alone()
  await supervisor.prints(/read (16,){7}16/)
  const peakMiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${supervisor.child.pid}/status`, 'latin1'))?.[1]) / 1024
  t.ok(peakMiB < 600, `the supervisor has needed ${Math.round(peakMiB)} MiB for 1 GB of values`)
})
