// Moves dynalite's data into a cluster of three processes. While a client writes to one forwarded port, it moves the
// program, and then kills it. At the end it counts what is stored.
// Both `dynalite` and `quorum-level` must be on the PATH.
import { execFile, execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePorts } from '../cluster/free-ports.ts'
import { call, createTable, putItem, storedIds } from './dynamo.js'

/** @typedef {import('node:child_process').ChildProcess} ChildProcess */
/** @typedef {{ name: string, home: string, port: number, monitorPort: number, programPort: number, forwardedPort: number, child?: ChildProcess }} Machine */

const host = '127.0.0.1'
const env = { ...process.env, QUORUM_LEVEL_SECRET: randomUUID(), QUORUM_LEVEL_ADMIN_TOKEN: randomUUID() }
const folder = mkdtempSync(join(tmpdir(), 'failover-'))
/** @type {Machine[]} */
const machines = []
for (const name of ['a', 'b', 'c']) {
  const [port, monitorPort, programPort, forwardedPort] = await freePorts(4)
  machines.push({ name, home: join(folder, name), port, monitorPort, programPort, forwardedPort })
  mkdirSync(join(folder, name))
}
const [a, b, c] = machines
let active = a
/** @type {string[]} */
const acknowledged = []

process.prependOnceListener('exit', () => {
  for (const { child } of machines) child?.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

console.log('1. Plain dynalite writes its own LevelDB\n     $ dynalite --path data')
start(a, dynalite(a))
await retry(() => call(a.programPort, 'ListTables'))
await createTable(a.programPort)
await retry(async () => {
  const { Table } = await call(a.programPort, 'DescribeTable')
  if (Table.TableStatus !== 'ACTIVE') throw new Error('The table is not ready')
})
for (let i = 0; i < 20; i++) await write(a.programPort)
await kill(a)
console.log(`   It has stored ${acknowledged.length} items, and is stopped`)

console.log('\n2. Machine a adopts that directory\n     $ quorum-level adopt node --level data')
const adoption = ['adopt', 'node', '--level', 'data', '--name', a.name, '--json']
const { cluster } = JSON.parse(execFileSync('quorum-level', adoption, { cwd: a.home, env, encoding: 'utf8', stdio: 'pipe' }))

console.log('\n3. Three processes stand for the machines a, b and c')
console.log(`     $ quorum-level run node PEERS --cluster ${cluster} --level data --archive off --forward PORT:PROGRAM_PORT -- dynalite --path data`)
await Promise.all(machines.map(boot))
await retry(async () => {
  const { program } = await (await fetch(`http://${host}:${c.monitorPort}/status.json`)).json()
  if (program?.state !== 'running' || program.standbys.length !== 2) throw new Error('It does not run with two standbys')
})
console.log(`   A client writes only to the forwarded port of c, at http://${host}:${c.forwardedPort}`)

const target = active === b ? a : b
console.log(`\n4. An operator moves the program to ${target.name}\n     $ quorum-level program switchover NODE --to ${target.name}`)
await whileWriting(() => promisify(execFile)('quorum-level', ['program', 'switchover', `${host}:${c.monitorPort}`, '--to', target.name], { env }))

console.log(`\n5. Killing ${active.name} with SIGKILL, after ${acknowledged.length} acknowledged items`)
await whileWriting(() => kill(active))

const stored = await storedIds(c.forwardedPort)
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
  const { name, port, monitorPort, programPort, forwardedPort } = machine
  const peers = machines.map(peer => `${host}:${peer.port}`)
  // On real machines, the defaults of these flags will do.
  const addresses = ['--name', name, '--host', host, '--bind', host, '--port', String(port), '--monitor', `${host}:${monitorPort}`]
  const flags = ['--cluster', cluster, '--level', 'data', '--archive', 'off', '--forward', `${forwardedPort}:${programPort}`, '--json', ...addresses]
  start(machine, ['quorum-level', 'run', 'node', ...peers, ...flags, '--', ...dynalite(machine)]).on('line', line => {
    if (!line.includes('"event":"program-started"')) return
    active = machine
    console.log(`   ${name} is active, and starts dynalite`)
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
 * Writes a new item. An item that has failed is not sent again, so nothing can hide a loss.
 * @param {number} port
 */
async function write (port) {
  const id = randomUUID()
  await putItem(port, id)
  acknowledged.push(id)
}

/**
 * Writes through the port of c before, during and after the action, and prints what the client has noticed.
 * @param {() => Promise<unknown>} action
 */
async function whileWriting (action) {
  let [refused, cut, longestMs, left] = [0, 0, 0, Infinity]
  for (let i = 0; i < 25; i++) await write(c.forwardedPort)
  const acting = action().then(() => { left = 25 })
  for (let last = performance.now(); left > 0;) {
    try {
      await write(c.forwardedPort)
      longestMs = Math.max(longestMs, performance.now() - last)
      last = performance.now()
      left--
    } catch (error) {
      if (performance.now() - last > 120_000) throw error
      error.cause?.code === 'ECONNREFUSED' ? refused++ : cut++
    }
  }
  await acting
  console.log(`   Writes have paused for ${(longestMs / 1000).toFixed(1)} s. Refused connections: ${refused}. Requests that dynalite's end has cut off: ${cut}`)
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
