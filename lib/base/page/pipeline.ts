/**
 * browser-level awaits each request of a batch before it makes the next. A batch written under a page lock (a fenced
 * batch) instead issues `PIECE_LENGTH` requests at a time, still in one transaction. See `spec/pages.md`.
 */
import { abortAtSuspension } from './interruption.ts'

interface Operation {
  readonly type: 'put' | 'del'
  readonly key: IDBValidKey
  readonly value?: unknown
}

interface BatchStore {
  readonly location: string
  readonly db: IDBDatabase
  _batch (operations: readonly Operation[], options: unknown): Promise<unknown>
}

/** The most requests that are made in one task, during which the page cannot paint. */
const PIECE_LENGTH = 500

/** Wraps the batches of a browser-level database, unless a subclass or a wrapper has replaced its `_batch()`. */
export function pipelineBatches (store: object, isFenced: (key: unknown) => boolean): void {
  let owner = store
  while (!Object.hasOwn(owner, '_batch')) owner = Object.getPrototypeOf(owner)
  if (!Object.hasOwn(owner, 'namePrefix')) return
  const level = store as BatchStore
  level._batch = (operations, options) => isFenced(operations[0]?.key)
    ? writeInPieces(level, operations)
    : (owner as BatchStore)._batch.call(level, operations, options)
}

function writeInPieces ({ db, location }: BatchStore, operations: readonly Operation[]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const transaction = db.transaction([location], 'readwrite')
    const objects = transaction.objectStore(location)
    const abort = abortAtSuspension(transaction)
    let thrown: unknown
    transaction.oncomplete = resolve
    // The store's error comes first, because a piece that is sent after an abort throws too.
    transaction.onabort = () => { reject(transaction.error ?? thrown ?? new Error('aborted by user')) }
    const send = (start: number): void => {
      try {
        const [first] = operations.slice(start, start + PIECE_LENGTH)
          .map(({ type, key, value }) => type === 'del' ? objects.delete(key) : objects.put(value, key))
        // The transaction cannot commit before this listener has run, and the store has work meanwhile.
        if (first) first.onsuccess = () => { send(start + PIECE_LENGTH) }
      } catch (error) {
        thrown = error
        abort()
      }
    }
    send(0)
  })
}
