// An MQTT broker on Aedes, for one term of runActive().
import { once } from 'node:events'
import { createServer } from 'node:net'
import { Aedes } from 'aedes'
import levelPersistence from 'aedes-persistence-level'

/**
 * Serves MQTT at `address` until the signal aborts.
 *
 * @param {AbortSignal} signal
 * @param {import('quorum-level/lock').Term} term
 * @param {import('node:net').ListenOptions} address
 * @returns {Promise<void>}
 */
export async function serveMqtt (signal, term, address) {
  const db = term.open()
  const id = await nextBrokerId(db)
  const persistence = levelPersistence(db)
  // Calls reject once the term is over, which must not end the process.
  const throwIfActive = error => { if (!signal.aborted) throw error }
  // Aedes does not handle a rejection of this call while a client connects.
  const delWill = persistence.delWill.bind(persistence)
  persistence.delWill = client => delWill(client).catch(throwIfActive)

  const broker = await Aedes.createBroker({ id, persistence, published: recordAfterPublishing(persistence) })
  broker.on('error', throwIfActive)

  const sockets = new Set()
  const server = createServer({ noDelay: true }, socket => {
    sockets.add(socket.on('close', () => sockets.delete(socket)))
    broker.handle(socket)
  })
  try {
    await once(server.listen(address), 'listening')
    if (!signal.aborted) await once(signal, 'abort')
  } finally {
    server.close()
    for (const socket of sockets) socket.destroy()
    await new Promise(resolve => broker.close(resolve))
  }
}

/**
 * Queued messages are stored and sorted by the broker's id, which is random by default. The last id is stored beside
 * them, so ids also rise after a restore, unlike `term.token`. The clock covers data that lack the last id.
 *
 * @param {import('abstract-level').AbstractLevel<any, string, string>} db
 * @returns {Promise<string>}
 */
async function nextBrokerId (db) {
  const number = Math.max(Number(await db.get('broker-id') ?? 0) + 1, Date.now())
  await db.put('broker-id', String(number))
  return `term-${String(number).padStart(16, '0')}`
}

/**
 * Aedes records a QoS 2 message as received before it queues the message for subscribers. After a crash between those
 * writes, it acknowledges the retransmission as a duplicate, and the message is lost. This swaps the two writes, so
 * that such a crash repeats the message instead.
 *
 * @param {{ incomingStorePacket (client: object, packet: object): Promise<void> }} persistence
 * @returns {import('aedes').AedesOptions['published']} The hook that Aedes awaits before it acknowledges a message.
 */
function recordAfterPublishing (persistence) {
  const record = persistence.incomingStorePacket.bind(persistence)
  const unrecorded = new WeakSet()
  persistence.incomingStorePacket = async (_, packet) => { unrecorded.add(packet) }
  return (packet, client, done) => {
    if (unrecorded.delete(packet)) record(client, packet).then(() => done(), done)
    else done()
  }
}
