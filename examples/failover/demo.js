// Moves dynalite's data into a cluster of three processes, kills the active one twice while a client writes, and
// counts what is stored. Both `dynalite` and `quorum-level` must be on the PATH.
import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../cluster/free-ports.ts'
import { call, createTable, putItem, storedIds } from './dynamo.js'

/** @typedef {import('node:child_process').ChildProcess} ChildProcess */
/** @typedef {{ name: string, home: string, port: number, monitorPort: number, programPort: number, child?: ChildProcess }} Machine */

const host = '127.0.0.1'
const env = { ...process.env, QUORUM_LEVEL_SECRET: randomUUID() }
const folder = mkdtempSync(join(tmpdir(), 'failover-'))
/** @type {Machine[]} */
const machines = []
for (const name of ['a', 'b', 'c']) {
  const [port, monitorPort, programPort] = await freePorts(3)
  machines.push({ name, home: join(folder, name), port, monitorPort, programPort })
  mkdirSync(join(folder, name))
}
const [first] = machines
let active = first
/** @type {string[]} */
const acknowledged = []

process.prependOnceListener('exit', () => {
  for (const { child } of machines) child?.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

console.log('1. Plain dynalite writes its own LevelDB\n     $ dynalite --path data')
start(first, dynalite(first))
await retry(() => call(first.programPort, 'ListTables'))
await createTable(first.programPort)
await retry(async () => {
  const { Table } = await call(first.programPort, 'DescribeTable')
  if (Table.TableStatus !== 'ACTIVE') throw new Error('The table is not ready')
})
await write(20)
await kill(first)
console.log(`   It has stored ${acknowledged.length} items, and is stopped`)

console.log('\n2. Machine a adopts that directory\n     $ quorum-level adopt node --level data')
const adoption = ['adopt', 'node', '--level', 'data', '--name', first.name, '--json']
const { cluster } = JSON.parse(execFileSync('quorum-level', adoption, { cwd: first.home, env, encoding: 'utf8', stdio: 'pipe' }))

console.log('\n3. Three processes stand for the machines a, b and c')
console.log(`     $ quorum-level run node PEERS --cluster ${cluster} --level data -- dynalite --path data`)
await Promise.all(machines.map(boot))

for (const step of [4, 5]) {
  await write(50)
  const [victim, killedAt] = [active, performance.now()]
  console.log(`\n${step}. Killing ${victim.name} with SIGKILL during a write, after ${acknowledged.length} acknowledged items`)
  await Promise.all([write(1), kill(victim)])
  await write(1)
  console.log(`   Writes continue after ${((performance.now() - killedAt) / 1000).toFixed(1)} s`)
  await boot(victim)
  console.log(`   ${victim.name} has restarted as a standby`)
}

const stored = await retry(() => storedIds(active.programPort))
const lost = acknowledged.filter(id => !stored.has(id)).length
console.log(`\ndynalite on ${active.name} has ${acknowledged.length - lost} of ${acknowledged.length} acknowledged items: ${lost} lost`)
process.exit(lost === 0 ? 0 : 1)

/** @param {Machine} machine */
function dynalite ({ programPort }) {
  return ['dynalite', '--host', host, '--port', String(programPort), '--path', 'data']
}

/**
 * Starts the machine's supervisor, and resolves when its node has caught up.
 * @param {Machine} machine
 */
async function boot (machine) {
  const { name, port, monitorPort } = machine
  const peers = machines.map(peer => `${host}:${peer.port}`)
  // On real machines, the defaults of these flags will do.
  const addresses = ['--name', name, '--host', host, '--bind', host, '--port', String(port), '--monitor', `${host}:${monitorPort}`]
  const flags = ['--cluster', cluster, '--level', 'data', '--json', ...addresses]
  start(machine, ['quorum-level', 'run', 'node', ...peers, ...flags, '--', ...dynalite(machine)]).on('line', line => {
    if (!line.includes('"event":"program-started"')) return
    active = machine
    console.log(`   ${name} is active, and starts dynalite at http://${host}:${machine.programPort}`)
  })
  await retry(async () => {
    if (!(await fetch(`http://${host}:${monitorPort}/readyz`, { method: 'HEAD' })).ok) throw new Error(`${name} is not ready`)
  })
}

/**
 * Returns the lines of the process's log.
 * @param {Machine} machine
 * @param {string[]} words
 */
function start (machine, [command, ...args]) {
  const child = machine.child = spawn(command, args, { cwd: machine.home, env, stdio: ['ignore', 'ignore', 'pipe'] })
  let log = ''
  child.on('close', () => { if (!child.killed) throw new Error(`${command} has ended on ${machine.name}:\n${log}`) })
  return createInterface(child.stderr).on('line', line => { log += `${line}\n` })
}

/**
 * A program ends with its supervisor.
 * @param {Machine} machine
 */
async function kill ({ child }) {
  child.kill('SIGKILL')
  await once(child, 'close')
}

/**
 * Writes new items. An item that has failed is not sent again, so nothing can hide a loss.
 * @param {number} count
 */
async function write (count) {
  for (let i = 0; i < count; i++) {
    await retry(async () => {
      const id = randomUUID()
      await putItem(active.programPort, id)
      acknowledged.push(id)
    })
  }
}

/**
 * @template T
 * @param {() => Promise<T>} attempt
 */
async function retry (attempt) {
  for (const deadline = Date.now() + 120_000; ; await sleep(50)) {
    try {
      return await attempt()
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
  }
}
