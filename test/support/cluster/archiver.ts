/** A process that follows a member, and archives what it sees. It says how far it is, a line each time. */
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../../index.ts'
import { archive } from '../../../lib/add-ons/archive/index.ts'

const [folder = '', data = '', port] = process.argv.slice(2)
const db = new ClassicLevel(data)
const replicator = Replicator(db, { peers: [{ host: '127.0.0.1', port: Number(port) }], role: 'observer' })
const kept = archive(replicator, folder, { delayMs: 20, stateEveryMs: 500 })
process.stdout.write('running\n')
setInterval(() => { process.stdout.write(`${kept.stats().position}\n`) }, 50)
