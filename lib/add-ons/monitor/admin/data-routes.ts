/** The routes that read and write entries. Keys are those of the replicated database, in bytes. */
import { Batches } from '../../archive/batches.ts'
import { dump, toJson } from '../../archive/dump.ts'
import { putAll } from '../../archive/range-target.ts'
import { toBatch } from '../../archive/target.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { NO_LINE } from '../../../core/model/read-set.ts'
import { decoderOf } from '../../../database/decoder.ts'
import { encodePlace } from '../../../replicator/feeds/place.ts'
import { isLegacyPlace } from '../../../store/own-keys.ts'
import { bytes, count, flag, list, object, optional, text } from './fields.ts'
import type { AdminNode, Lines, Route } from './job.ts'
import { line } from './job.ts'

const keyView = { keyEncoding: 'view' } as const
const view = { ...keyView, valueEncoding: 'view' } as const
const range = { gte: optional(bytes), lt: optional(bytes) }
/** A scan sends about this many characters at once. */
const CHUNK_LENGTH = 2 ** 16

export const get: Route = (node, request) => {
  const { keys, ttl, local } = object({ keys: list(bytes), ttl: flag, local: flag })(request, 'request')
  return {
    run: () => withSnapshot(node, local, async function * (snapshot) {
      for (const key of keys) {
        const value = await node.kernel.db.get<Uint8Array, Uint8Array>(key, { ...view, ...snapshot })
        yield line({ value: value === undefined ? null : toJson(value) })
      }
      const ttlMs = ttl && !local && keys.length === 1 ? await node.replicator.timeLeft(keys[0], keyView) : null
      return ttlMs === null ? {} : { ttlMs }
    })
  }
}

export const scan: Route = (node, request) => {
  const shape = { ...range, limit: optional(count), reverse: flag, keysOnly: flag, local: flag, ttl: flag }
  const { limit = Infinity, reverse, keysOnly, local, ttl, ...bounds } = object(shape)(request, 'request')
  return {
    run: () => withSnapshot(node, local, async function * (snapshot) {
      const options = { ...boundsOf(bounds), reverse, values: !keysOnly, ttl, ...snapshot }
      let [chunk, left] = ['', limit]
      for await (const entry of dump(node.kernel.db, options)) {
        chunk += entry
        if (--left === 0) break
        if (chunk.length < CHUNK_LENGTH) continue
        yield chunk
        chunk = ''
      }
      yield chunk
      return {}
    })
  }
}

export const watch: Route = (node, request) => {
  const { since, ...bounds } = object({ ...range, since: optional(text) })(request, 'request')
  const options = { ...boundsOf(bounds), ...view }
  return {
    async * run (signal) {
      const position = since ?? await presentPosition(node, options)
      const feed = node.replicator.changes<Uint8Array, Uint8Array>({ ...options, since: position, signal })
      if (since === undefined) yield line({ position, time: Date.now(), changes: [] })
      for await (const { position, time, changes } of feed) {
        if (changes === undefined) {
          throw new ReplicatorError(
            codes.archiveGap,
            'Changes were missed: the log does not reach back to the last position, or that is of another range'
          )
        }
        const shown = changes.filter(({ key }) => !isLegacyPlace(key)).map(({ key, value, ...change }) =>
          ({ ...change, key: toJson(key), ...value === undefined ? {} : { value: toJson(value) } }))
        yield line({ position, time, changes: shown })
      }
      throw new ReplicatorError(codes.closed, 'The change feed has ended')
    }
  }
}

export const put: Route = ({ replicator }, request) => {
  const entry = object({ key: bytes, value: bytes, ttlMs: optional(count) })
  const { entries, ifAbsent } = object({ entries: list(entry), ifAbsent: flag })(request, 'request')
  const operations = entries.map(({ key, value, ttlMs }) =>
    toBatch({ type: 'put', key, value, ...ttlMs === undefined ? {} : { lasts: ttlMs } }))
  return {
    change: { keys: entries.length, ifAbsent },
    run: async () => ({ written: await putAll(replicator, operations, !ifAbsent) })
  }
}

export const del: Route = ({ kernel }, request) => {
  const { key } = object({ key: bytes })(request, 'request')
  return {
    change: { keys: 1 },
    async run () {
      await kernel.db.del(key, keyView)
      return {}
    }
  }
}

/** Not `db.clear()`: this counts, spares the locks, and stops when the client has gone. */
export const clear: Route = (node, request) => {
  const { all, ...bounds } = object({ ...range, all: flag })(request, 'request')
  const isBounded = (bounds.gte?.length ?? 0) > 0 || bounds.lt !== undefined
  if (!isBounded && !all) throw new ReplicatorError(codes.protocol, "Without 'gte' or 'lt', 'all' must be true")
  const { db } = node.kernel
  return {
    change: { all: !isBounded },
    run: () => withSnapshot(node, false, async function * (snapshot) {
      let deleted = 0
      const batches = new Batches({
        async batch (operations) {
          await db.batch(operations, {})
          deleted += operations.length
        }
      })
      for await (const key of db.keys<Uint8Array>({ ...boundsOf(bounds), ...keyView, ...snapshot })) {
        const flushed = isLegacyPlace(key) ? null : batches.add(toBatch({ type: 'del', key }), key.length)
        if (flushed === null) continue
        await flushed
        yield line({ deleted })
      }
      await batches.flush()
      return { deleted }
    })
  }
}

export const erase: Route = ({ replicator }, request) => {
  const { all, waitMs, ...bounds } = object({ ...range, all: flag, waitMs: optional(count) })(request, 'request')
  const isBounded = (bounds.gte?.length ?? 0) > 0 || bounds.lt !== undefined
  if (!isBounded && !all) throw new ReplicatorError(codes.protocol, "Without 'gte' or 'lt', 'all' must be true")
  return {
    change: { all: !isBounded },
    run: signal => replicator.erase<Uint8Array>({ ...boundsOf(bounds), ...keyView, waitMs, signal })
  }
}

/** `local`: what is applied here, without asking the cluster. Else it has every write that was acknowledged before. */
async function * withSnapshot (
  { replicator, kernel: { db } }: AdminNode, local: boolean, read: (options: object) => Lines
): Lines {
  if (!local) await replicator.sync()
  const snapshot = db.snapshot()
  try {
    return yield * read({ snapshot })
  } finally {
    await snapshot.close()
  }
}

/** Where a feed of this range goes on after the writes so far. Without it, the feed would read the whole range. */
async function presentPosition ({ replicator, kernel: { db } }: AdminNode, options: object): Promise<string> {
  await replicator.sync()
  const { applied } = replicator.stats()
  const { line = NO_LINE } = replicator.lineage().filter(({ from }) => from <= applied).at(-1) ?? {}
  return encodePlace({ line, first: applied + 1, skip: 0, next: null }, decoderOf(db, db, options).range)
}

/** To abstract-level, `undefined` is a bound. */
function boundsOf ({ gte, lt }: Record<'gte' | 'lt', Uint8Array | undefined>): { gte?: Uint8Array, lt?: Uint8Array } {
  return { ...gte === undefined ? {} : { gte }, ...lt === undefined ? {} : { lt } }
}
