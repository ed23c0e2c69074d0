// An adapter for libraries that need levelup or abstract-leveldown. Install abstract-leveldown@6.
import { callbackify } from 'node:util'
import { AbstractIterator, AbstractLevelDOWN } from 'abstract-leveldown'

const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer' }

/**
 * Presents a database of abstract-level 3 as a store like leveldown, with the same stored bytes.
 *
 * @param {import('abstract-level').AbstractLevel<any, any, any>} db
 * @returns {AbstractLevelDOWN}
 */
export function asLeveldown (db) {
  const store = new AbstractLevelDOWN()
  store._serializeKey = store._serializeValue = data => Buffer.isBuffer(data) ? data : Buffer.from(String(data))
  store._open = callbackify(() => db.open())
  store._close = callbackify(() => db.close())
  store._put = callbackify((key, value) => db.put(key, value, BYTES))
  store._del = callbackify(key => db.del(key, BYTES))
  store._batch = callbackify(batch => db.batch(batch.map(({ type, key, value }) => ({ type, key, value })), BYTES))
  store._clear = callbackify(options => db.clear(rangeOf(options)))
  store._get = callbackify(async (key, { asBuffer }) => {
    const value = await db.get(key, BYTES)
    if (value === undefined) throw new Error('NotFound')
    return decode(value, asBuffer)
  })
  store._iterator = options => {
    const entries = db.iterator(rangeOf(options))
    const next = callbackify(() => entries.next())
    const iterator = new AbstractIterator(store)
    iterator._next = callback => next((error, entry) => {
      if (entry === undefined) callback(error)
      else callback(null, decode(entry[0], options.keyAsBuffer), decode(entry[1], options.valueAsBuffer))
    })
    iterator._seek = target => entries.seek(target)
    iterator._end = callbackify(() => entries.close())
    return iterator
  }
  return store
}

/**
 * @param {Buffer} bytes
 * @param {boolean} asBuffer
 */
function decode (bytes, asBuffer) {
  return asBuffer ? bytes : bytes.toString()
}

/**
 * Like leveldown 5, ignores empty bounds and accepts `start` and `end`.
 * A newer bound on its side replaces `start`. Otherwise the tightest bound applies.
 * @param {import('abstract-leveldown').AbstractIteratorOptions<Buffer>} options
 */
function rangeOf ({ gt, gte, lt, lte, start, end, reverse, limit }) {
  if ((reverse ? [lt, lte] : [gt, gte]).some(key => key?.length > 0)) start = undefined
  const sorted = bounds => bounds.filter(([, key]) => key?.length > 0).sort(([, a], [, b]) => a.compare(b))
  const lower = sorted([['gte', reverse ? end : start], ['gte', gte], ['gt', gt]]).slice(-1)
  const upper = sorted([['lt', lt], ['lte', lte], ['lte', reverse ? start : end]]).slice(0, 1)
  return { ...Object.fromEntries([...lower, ...upper]), reverse, limit, ...BYTES }
}
