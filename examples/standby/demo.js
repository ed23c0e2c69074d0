// Starts the broker on three processes, kills the active one twice while a client publishes, and counts what arrives.
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import mqtt from 'mqtt'

/** @typedef {{ name: string, port: number, mqttPort: number, child?: import('node:child_process').ChildProcess }} Node */

const host = '127.0.0.1'
const secret = randomUUID()
const folder = mkdtempSync(join(tmpdir(), 'standby-'))
const ports = await freePorts(6)
/** @type {Node[]} */
const nodes = ['a', 'b', 'c'].map((name, i) => ({ name, port: ports[i], mqttPort: ports[3 + i] }))
/** @type {Node | undefined} */
let active

process.prependOnceListener('exit', () => {
  for (const { child } of nodes) child?.kill('SIGKILL')
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

console.log('Starting an MQTT broker on three processes: a, b and c')
await Promise.all(nodes.map(start))
const subscriber = connect('subscriber')
await until('a connection', () => subscriber.connected)
await subscriber.subscribeAsync('readings', { qos: 2 })
await subscriber.endAsync()
console.log('A subscriber has gone offline, so the broker must store its messages')

const publisher = connect('publisher')
const stop = new AbortController()
let acknowledged = 0
const publishing = (async () => {
  for (; !stop.signal.aborted; acknowledged++) await publisher.publishAsync('readings', String(acknowledged), { qos: 2 })
})()

for (let kills = 0; kills < 2; kills++) {
  await moreMessages(20)
  const [victim, killedAt] = [active, performance.now()]
  console.log(`\nKilling ${victim.name} with SIGKILL, after ${acknowledged} acknowledged messages`)
  victim.child.kill('SIGKILL')
  await until('a takeover', () => active !== victim)
  await moreMessages(1)
  console.log(`  publishing continues after ${((performance.now() - killedAt) / 1000).toFixed(1)} s`)
  await start(victim)
  console.log(`  ${victim.name} has restarted as a standby`)
}
stop.abort()
await publishing

const missing = new Set(Array.from({ length: acknowledged }, (_, i) => String(i)))
connect('subscriber').on('message', (_, payload) => missing.delete(String(payload)))
for (const number of missing) await until(`message ${number}`, () => !missing.has(number))
console.log(`\nThe subscriber is back, and has received all ${acknowledged} acknowledged messages`)
process.exit(0)

/** @param {Node} node */
async function start (node) {
  const PEERS = nodes.map(({ port }) => `${host}:${port}`).join()
  const own = { NAME: node.name, PORT: node.port, MQTT_PORT: node.mqttPort, DATA: join(folder, node.name) }
  const env = { ...process.env, ...own, HOST: host, PEERS, SECRET: secret }
  const child = node.child = spawn(process.execPath, [fileURLToPath(new URL('main.js', import.meta.url))], { env })
  let [isReady, log] = [false, '']
  child.stderr.on('data', chunk => { log += chunk })
  child.on('close', () => { if (!child.killed) throw new Error(`Process ${node.name} has ended:\n${log}`) })
  createInterface(child.stdout).on('line', line => {
    isReady ||= line === 'ready'
    if (line !== 'active') return
    active = node
    console.log(`  ${node.name} is active, at mqtt://${host}:${node.mqttPort}`)
  })
  await until(`process ${node.name}`, () => isReady)
}

/**
 * The client tries the three addresses in turn. Only the active process accepts connections.
 * @param {string} clientId
 */
function connect (clientId) {
  const servers = nodes.map(({ mqttPort }) => ({ host, port: mqttPort }))
  return mqtt.connect({ servers, protocol: 'mqtt', clientId, clean: false, reconnectPeriod: 50 }).on('error', error => {
    if (!['ECONNREFUSED', 'ECONNRESET', 'EPIPE'].includes(error.code)) throw error
  })
}

/** @param {number} count */
async function moreMessages (count) {
  const goal = acknowledged + count
  await until('acknowledgements', () => acknowledged >= goal)
}

/**
 * @param {string} subject
 * @param {() => boolean} condition
 */
async function until (subject, condition) {
  for (const deadline = Date.now() + 60_000; !condition(); await sleep(10)) {
    if (Date.now() > deadline) throw new Error(`Timed out waiting for ${subject}`)
  }
}

/**
 * The ports are below the range of outgoing connections, one of which could otherwise take the port of a standby.
 * @param {number} count
 */
async function freePorts (count) {
  const found = []
  for (let port = 9100 + process.pid % 100 * 10; found.length < count; port++) {
    const server = createServer().listen(port, host)
    try {
      await once(server, 'listening')
      await once(server.close(), 'close')
      found.push(port)
    } catch (error) {
      if (error.code !== 'EADDRINUSE') throw error
    }
  }
  return found
}
