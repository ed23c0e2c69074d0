import type { AnyLevel } from '../../base/any-level.ts'
import { bounds, checked, optional, optionsOf, signal, unchecked } from '../../base/options.ts'

/** What the application lets one request see. */
export interface StreamOptions<K = any> {
  /** Whose stream it is; '' for public data. The client is told, and must expect the same. */
  user: string
  /** A sublevel, or the replicated database itself. */
  db: AnyLevel<K>
  gt?: K
  gte?: K
  lt?: K
  lte?: K
  /** Of the bounds. Default: that of `db`. */
  keyEncoding?: any
  /** The stream ends when this key is deleted or expires, on any node. If it is absent, the answer is 401. */
  session?: { db: AnyLevel, key: unknown } | undefined
  /** Ends the stream. */
  signal?: AbortSignal | undefined
}

/** A range in bytes, as `changes()` takes it. */
export interface Range {
  readonly db: AnyLevel
  readonly keyEncoding: 'buffer'
  readonly valueEncoding: 'buffer'
  readonly gt?: Buffer
  readonly gte?: Buffer
  readonly lt?: Buffer
  readonly lte?: Buffer
}

export interface Shape {
  readonly user: string
  readonly range: Range
  readonly session: Range | null
  /** Equal for equal users and ranges. */
  readonly scope: string
}

const boundNames = ['gt', 'gte', 'lt', 'lte'] as const

const readOptions = optionsOf<StreamOptions>()({
  ...bounds,
  user: checked("a string: '' for public data", user => typeof user === 'string'),
  db: unchecked,
  keyEncoding: unchecked,
  session: optional(checked('{ db, key }', session => session?.key != null)),
  signal
})

/** Stricter than an iterator: a variable that is undefined by mistake must not widen the range. */
export function readShape (options: StreamOptions): Shape {
  const { user, session } = readOptions(options ?? {})
  const range = readRange(options, 'db')
  const { prefix = '' } = range.db as { prefix?: string }
  return {
    user,
    range,
    session: session ? readRange({ db: session.db, gte: session.key, lte: session.key }, 'session.db') : null,
    scope: JSON.stringify([user, prefix, ...boundNames.map(bound => range[bound]?.toString('base64'))])
  }
}

function readRange (options: Omit<StreamOptions, 'user'>, name: string): Range {
  const { db } = options
  if (typeof db?.sublevel !== 'function') throw new TypeError(`The option '${name}' must be a sublevel or the database`)
  const encoded = boundNames.filter(bound => bound in options).map(bound => {
    if (options[bound] == null) throw new TypeError(`The option '${bound}' must be a key, or be left out`)
    return [bound, Buffer.from(db.keyEncoding(options.keyEncoding).encode(options[bound]) as string | Uint8Array)]
  })
  return { ...Object.fromEntries(encoded), db, keyEncoding: 'buffer', valueEncoding: 'buffer' }
}
