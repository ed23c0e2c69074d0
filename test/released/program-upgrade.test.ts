/** Supervisors of the last release are upgraded one by one, and one goes back, while the program writes. */
import test from 'tape'
import type { Machine, Started } from '../support/program/machines.ts'
import { commandPath, site } from '../support/program/machines.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'
import { eventually } from '../support/toolkit.ts'

const timeout = 600_000
const flags = ['--level', 'db', '--level-folder', 'dbs']
/** Prints a number after its write has resolved. Each start first prints how many numbers it has found, and the last. */
const WRITER = `const db = new ClassicLevel('db')
  const numbers = (await db.keys().all()).map(Number)
  console.log('found', numbers.length, numbers.at(-1) ?? 0)
  let isStopping = false
  process.once('SIGTERM', () => { isStopping = true })
  const terms = new ClassicLevel('dbs/' + numbers.length)
  await terms.put('pid', String(process.pid))
  for (let n = numbers.length + 1; !isStopping; await sleep(20), n++) {
    await db.put(String(n).padStart(9, '0'), 'v')
    console.log('stored', n)
  }`

for (const order of ['the standbys first', 'the active machine first']) {
  test(`an upgrade from ${OLDEST_MIXED} loses no write, with ${order}`, { timeout }, async t => {
    const released = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
    const { machines } = await site(t)
    await machines[0].adopt([...flags, '--allow-empty'], { executable: released })
    const [all, current] = [[] as Started[], new Map<Machine, Started>()]
    const stored = (...some: Started[]): number[] => some.flatMap(({ stdout }) => stdout.match(/(?<=stored )\d+/g) ?? []).map(Number)
    const isActive = (machine: Machine): boolean => current.get(machine)?.stdout.includes('stored') === true

    function start (machine: Machine, executable: string): void {
      current.set(machine, machine.install(WRITER).join({ flags, executable }))
      all.push(current.get(machine) as Started)
    }
    async function untilSettled (): Promise<void> {
      for (const machine of machines) await eventually(() => machine.isReady(), timeout)
      const { length } = stored(...all)
      await eventually(() => stored(...all).length > length + 5, timeout)
    }
    async function replace (machine: Machine, executable: string): Promise<void> {
      t.equal(await current.get(machine)?.stop(), 0)
      start(machine, executable)
      await untilSettled()
    }

    for (const machine of machines) start(machine, released)
    await untilSettled()
    for (const left = [...machines]; left.length > 0;) {
      const next = left.find(machine => isActive(machine) === (order === 'the active machine first')) ?? left[0] as Machine
      await replace(next, commandPath())
      left.splice(left.indexOf(next), 1)
    }
    // The release takes over again, on machines where this version has been a standby or active.
    for (const machine of machines.filter(machine => !isActive(machine))) await replace(machine, released)
    await replace(machines.find(isActive) as Machine, released)

    const numbers = stored(...all).sort((a, b) => a - b)
    t.same(numbers, numbers.map((_, i) => i + 1), 'each number was acknowledged once, so each term has found all earlier ones')
    const found = all.flatMap(({ stdout }) => [...stdout.matchAll(/found (\d+) (\d+)/g)])
    t.ok(found.length >= 3 && found.every(([, count, last]) => count === last), 'no term has found a gap')
    t.same(all.flatMap(supervisor => supervisor.events('program-ended')), [], 'no term has failed')
  })
}
