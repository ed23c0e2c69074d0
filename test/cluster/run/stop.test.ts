/** At a stop, each process of the program gets one SIGTERM at the right time, and the last writes are stored. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import type { Start } from '../../support/program/machines.ts'
import { APP, isAlive, loneMachine, pidOf, STORES_AT_SIGTERM, trio } from '../../support/program/machines.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const UP = "console.log('up', process.pid)\n"
const STORE = "await db.put('k', 'last'); console.log('stored')"
const IS_CHILD = "process.argv[2] === 'child'"

const stops: Record<string, Start & { code: string, preload?: string }> = {
  'a script that tidies up in a trap': { command: ['bash', '-c', 'trap "true" EXIT TERM; node app.mjs'], code: STORES_AT_SIGTERM },
  // The pause keeps the kernel from merging the two signals.
  'a script that passes the signal on': {
    command: ['bash', '-c', 'node app.mjs & trap "sleep 0.1; kill $!" TERM; wait'], code: STORES_AT_SIGTERM
  },
  'a script whose trap runs a last job': {
    command: ['sh', '-c', 'trap "wait; node app.mjs child; exit" TERM; node app.mjs & wait'],
    code: `${OPEN}if (${IS_CHILD}) { await sleep(300); ${STORE} } else { ${UP}stay() }`
  },
  'a parent that tells its child to store': {
    code: `if (${IS_CHILD}) { ${OPEN}process.on('message', async () => { ${STORE}; process.exit() }); ${UP} } else {
      const child = childProcess.fork('app.mjs', ['child'])
      process.once('SIGTERM', () => sleep(300).then(() => child.send('stop')))
    }`
  },
  'a parent that dies of the signal, and a detached child': {
    code: `if (${IS_CHILD}) { ${STORES_AT_SIGTERM} } else {
      childProcess.spawn(process.execPath, ['app.mjs', 'child'], { detached: true, stdio: 'inherit' })
    }`
  },
  'a server that ends by its own SIGTERM, if it has the only listener': {
    code: `${OPEN}process.on('SIGTERM', async function stop () {
      if (process.listenerCount('SIGTERM') !== 1) return
      ${STORE}; process.off('SIGTERM', stop); process.kill(process.pid, 'SIGTERM')
    }); ${UP}stay()`
  },
  'a server below a shell, which continues after its worker with Level has ended': {
    command: ['sh', '-c', 'node app.mjs; true'],
    code: `const { parentPort } = await import('node:worker_threads')
      if (parentPort) { ${OPEN}parentPort.once('message', () => db.close()).postMessage('open') } else {
        const worker = new Worker('./app.mjs')
        process.once('SIGTERM', () => worker.postMessage('close'))
        await once(worker, 'message'); ${UP}
        await once(worker, 'exit'); await sleep(500); console.log('stored')
      }`
  },
  'a file in NODE_OPTIONS that exits at SIGTERM': {
    preload: "globalThis.jobs = []; process.once('SIGTERM', () => Promise.all(jobs.map(job => job())).then(() => process.exit()))",
    env: { NODE_OPTIONS: '--require ./tracing.cjs' },
    code: `${OPEN}jobs.push(async () => { await sleep(300); ${STORE} }); ${UP}stay()`
  }
}

test('the program finishes its stop', { timeout }, async t => {
  const machine = await loneMachine(t)
  for (const [name, { code, preload = '', ...start }] of Object.entries(stops)) {
    writeFileSync(join(machine.home, 'tracing.cjs'), preload)
    const supervisor = machine.install(code).alone(start)
    await pidOf(supervisor)
    t.equal(await supervisor.stop(), 0)
    t.match(supervisor.stdout, /stored/, name)
    t.match(String(supervisor.events('program-stopped')[0]?.message), /^The program (has exited|was ended)/)
  }
})

test('outside a stop, a second SIGTERM still ends a process', { timeout }, async t => {
  const machine = await loneMachine(t)
  const supervisor = machine.install(`process.once('SIGTERM', () => console.log('first')); ${UP}stay()`).alone({ command: APP })
  const pid = await pidOf(supervisor)
  process.kill(pid)
  await supervisor.prints(/first/)
  process.kill(pid)
  t.ok(await eventually(() => !isAlive(pid)))
})

test('if all machines are stopped together, the last write is stored', { timeout }, async t => {
  const { all, machines } = await trio(t, `${OPEN}
    process.once('SIGTERM', async () => { await sleep(3000); ${STORE}; process.exit() })
    console.log('found', await db.get('k')); ${UP}stay()`)
  t.same(await Promise.all(all.map(supervisor => supervisor.stop())), [0, 0, 0])
  const again = machines.map(machine => machine.join())
  const [, found] = await eventually(() => /found (\w+)/.exec(again.map(({ stdout }) => stdout).join()), timeout)
  t.equal(found, 'last')
})
