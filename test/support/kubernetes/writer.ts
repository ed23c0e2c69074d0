/** The program of a pod that writes until SIGTERM, as the manual's client. It then reads all that was acknowledged. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../../../lib/add-ons/client/index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { manual } from '../toolkit.ts'

// A write has to succeed, however slow the machine is.
const patient = (url: string): Client => connect(url, { timeoutMs: 600_000, failureTimeoutMs: 5000 })
const db = await manual('examples/data-nodes/kubernetes.md').run<Client>('client', { connect: patient }, 'db')
const stop = new AbortController()
process.once('SIGTERM', () => { stop.abort() })

const keys: string[] = []
while (!stop.signal.aborted) {
  const key = `key ${keys.length}`
  await Promise.all([db.put(key, key), db.increment('count')])
  keys.push(key)
  console.log('written')
  await delay(100)
}
const values = await db.getMany(keys)
const lost = keys.filter((key, i) => values[i] !== key)
console.log(JSON.stringify({ written: keys.length, counted: Number(await db.get('count')), lost }))
await db.close()
