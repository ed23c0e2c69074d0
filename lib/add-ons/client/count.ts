/** Has a node count the keys of a range. See "Calls" in `spec/client.md`. */
import { textOf } from '../../base/bounded-reads.ts'
import type { ResultOf } from '../../wire/client-messages.ts'
import { COUNT_REVISION, fitsLookup } from '../../wire/client-messages.ts'
import type { KeyCount, KeyCountResult } from '../handle/handle.ts'
import type { Connection } from './connection.ts'
import type { Session } from './session.ts'

/** Resolves with undefined if the caller must use an iterator. A count starts over if its connection is lost. */
export async function countOnNode (session: Session, query: KeyCount): Promise<KeyCountResult | undefined> {
  if (![query.gte, query.lt, query.except, query.key ?? ''].every(fitsLookup)) return undefined
  const { connector, iteratorCalls } = session
  const deadline = connector.deadline()
  const limit = Math.min(query.limit, Number.MAX_SAFE_INTEGER)
  const result = await session.track(session.trace('iterator', () => connector.retry(async connection => {
    if (connection.admission.revision < COUNT_REVISION) return undefined
    // A large count holds a handle, so counts queue as iterators do.
    return await iteratorCalls.open(async due => {
      const whole = await connection.call('count', { ...query, limit, state: 0, after: undefined }, due)
      return whole.isEnd ? whole : await countInPieces(session, connection, { ...query, limit })
    }, deadline)
  }, deadline)))
  return result && { count: result.count, value: textOf(result.value) }
}

/** All pieces read one snapshot, each with its own deadline. Resolves with undefined if the store has no snapshots. */
async function countInPieces (
  { connector }: Session, connection: Connection, query: KeyCount
): Promise<ResultOf<'count'> | undefined> {
  if (!connection.admission.hasSnapshots) return undefined
  const state = connection.nextId()
  try {
    await connection.call('snapshot', { handle: state }, connector.deadline())
    let count = 0
    for (let after: Uint8Array | undefined; ;) {
      const limit = query.limit - count
      const piece = await connection.call('count', { ...query, limit, state, after }, connector.deadline())
      count += piece.count
      if (piece.isEnd) return { ...piece, count }
      after = piece.last
    }
  } finally {
    connection.release(state)
  }
}
