/** A page that writes one large batch under a lock, as a node or a live copy does. */
import { BrowserLevel } from 'browser-level'
import { acquirePageLock, writeUnder } from '../../../lib/base/page/lock.ts'
import { guardKeys } from '../../../lib/base/page/shared-store.ts'
import { requestWebLock } from '../../../lib/base/page/web-lock.ts'

const { addEventListener, IDBObjectStore, indexedDB } = globalThis
const ROWS = 1700
const bytes = text => new TextEncoder().encode(text)
const putOf = (key, value = bytes(key)) => ({ type: 'put', key: bytes(key), value })
const keys = Array.from({ length: ROWS }, (_, i) => `row ${1000 + i}`)
const harness = globalThis.harness = { puts: 0, overlaps: false }

/** A subclass keeps its `_batch()`, so this one shows what browser-level does. */
class SerialLevel extends BrowserLevel {
  _batch (operations, options) { return super._batch(operations, options) }
}

let onPut, onPageHide, lastRequest
// This runs before the package's listener.
addEventListener('pagehide', () => onPageHide?.(), true)
const { put } = IDBObjectStore.prototype
IDBObjectStore.prototype.put = function (value, key) {
  harness.puts++
  harness.overlaps ||= lastRequest?.transaction === this.transaction && lastRequest.readyState === 'pending'
  onPut?.()
  return (lastRequest = put.call(this, value, key))
}

async function claim (name, request) {
  const db = new (name.startsWith('serial') ? SerialLevel : BrowserLevel)(name)
  await db.open()
  const lock = await acquirePageLock(request, name)
  await lock.claim(guardKeys(db, ['row']), bytes('token'))
  return { db, lock }
}

/** Each changes the batch. If it returns a promise, the batch begins after that. */
const variants = {
  plain () {},
  /** The batch grows until its lock is lost, so that it always has pieces left when that happens. */
  endless (operations, lock) {
    onPut = () => { if (!lock.held.aborted) operations.push(putOf(keys[0])) }
  },
  atPageHide (operations) {
    operations.length = 100
    return new Promise(resolve => { onPageHide = resolve })
  },
  /** Another connection stores its token, and this lock does not hear of it. */
  stale: (_operations, _lock, name) => claim(name, async () => {}),
  badKey (operations) { operations[1600].key = null },
  badValue (operations) { operations[1600].value = () => {} },
  large (operations) {
    for (const operation of operations) operation.value = crypto.getRandomValues(new Uint8Array(20_000))
  },
  /** WebKit charges a put for its key once for each index entry, which makes 2 GB here. */
  charged (operations) {
    operations[499] = putOf('row'.padEnd(1e6), { tags: Array.from({ length: 2000 }, (_, i) => i) })
  }
}

function createWithIndex (name) {
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(`level-js-${name}`)
    request.onupgradeneeded = () => request.result.createObjectStore(name).createIndex('tags', 'tags', { multiEntry: true })
    request.onsuccess = () => resolve(request.result.close())
    request.onerror = () => reject(request.error)
  })
}

/** Begins a batch that replaces the one row of a new database. `harness.outcome` tells how it has ended. */
harness.begin = async (name, variant) => {
  onPut = undefined
  if (variant === 'charged') await createWithIndex(name)
  const { db, lock } = await claim(name, requestWebLock)
  harness.destroy = () => db.close().then(() => BrowserLevel.destroy(name))
  await db.put('row old', 'row old')
  // The second operation is overwritten by one in the last piece.
  const operations = [{ type: 'del', key: bytes('row old') }, putOf(keys.at(-1), bytes('early')), ...keys.map(key => putOf(key))]
  Object.assign(harness, { puts: 0, overlaps: false })
  harness.outcome = Promise.resolve(variants[variant](operations, lock, name))
    .then(() => writeUnder(lock.held, () => db._batch(operations, {})))
    .then(() => 'written', error => error instanceof DOMException ? error.name : error.code ?? String(error))
    .finally(() => lock.release())
}

/** How much of the batch the next holder of the lock finds. */
harness.stored = async name => {
  const { db, lock } = await claim(name, requestWebLock)
  const entries = await db.iterator({ gte: 'row', lt: 'rox' }).all()
  lock.release()
  await db.close()
  const holds = expected => String(entries) === String(expected.map(key => [key, key]))
  return holds(keys) ? 'all' : holds(['row old']) ? 'nothing' : `${entries.length} rows`
}
