// One of the broker's three processes. README.md lists its environment variables.
import { isIP } from 'node:net'
import { ClassicLevel } from 'classic-level'
import { Replicator } from 'quorum-level'
import { runActive } from 'quorum-level/lock'
import { serveMqtt } from './broker.js'

const { HOST: host, PEERS: peers, SECRET: secret, PORT = '3000', MQTT_PORT = '1883', DATA = './data' } = process.env
if (!host || !peers || !secret) throw new Error('Set HOST, PEERS and SECRET')
const port = Number(PORT)
// Debian resolves a machine's own name to 127.0.1.1, which no other machine can reach. So a name binds all interfaces.
const bind = isIP(host) !== 0 || host === 'localhost' ? { host } : {}

const db = new ClassicLevel(DATA)
const replicator = Replicator(db, {
  name: process.env.NAME ?? host, host, port, peers: peers.split(','), secret, autopilot: { members: 3 }
})
process.once('SIGTERM', () => db.close())
replicator.on('ready', () => console.log('ready'))
await replicator.listen({ ...bind, port })

await runActive(replicator, 'broker', async (signal, term) => {
  console.log('active')
  await serveMqtt(signal, term, { ...bind, port: Number(MQTT_PORT) })
}, { onClose: 'resolve' })
