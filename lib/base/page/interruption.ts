/**
 * WebKit keeps the transactions of a cached page open, and the next page waits for them forever. So a page aborts
 * the reads of a shared store when it is suspended, and retries them transparently. See `spec/pages.md`.
 */
import { onAbort } from '../wait.ts'
import { pageResumed, pageRunning } from './suspension.ts'

type Method = (...args: any[]) => any

/** The read on the current call stack. browser-level begins its transaction before its first await. */
let reading: { isAborted: boolean } | undefined

/**
 * Aborts the transaction when the page is suspended, or the returned function is called. Calls `onAborted` if that
 * succeeds.
 */
export function abortAtSuspension (transaction: IDBTransaction, onAborted?: () => void): () => void {
  const abort = (): void => {
    try {
      transaction.abort()
    } catch {
      // The transaction is already committing or over, and no longer needs this page.
      return
    }
    onAborted?.()
    // WebKit still reports the requests that had succeeded, and browser-level would throw while handling their results.
    transaction.abort = transaction.commit = () => {}
    transaction.addEventListener('success', event => {
      if ((event.target as IDBRequest).result instanceof IDBCursor) event.stopPropagation()
    }, true)
  }
  const unlisten = onAbort(pageRunning(), () => { queueMicrotask(abort) })
  for (const type of ['complete', 'abort']) transaction.addEventListener(type, unlisten)
  return abort
}

/** Called when a read-only transaction begins. */
export function onTransaction (transaction: IDBTransaction): void {
  const read = reading
  if (read !== undefined && !pageResumed()) abortAtSuspension(transaction, () => { read.isAborted = true })
}

/**
 * Wraps the reads of a browser-level database. While the page is suspended, those of guarded keys wait, and others go
 * ahead. `prepare()` must ensure that `onTransaction()` is called.
 */
export function repeatAbortedReads (store: object, isGuarded: (key: unknown) => boolean, prepare: () => void): void {
  const repeat = async (key: unknown, call: () => Promise<unknown>, rewind?: () => void): Promise<unknown> => {
    for (; ; rewind?.()) {
      while (pageResumed() && isGuarded(key)) await pageResumed()
      prepare()
      const read = reading = { isAborted: false }
      const calling = call()
      reading = undefined
      try {
        const result = await calling
        // After an abort, `_getMany()` wrongly reports keys as absent.
        if (!read.isAborted) return result
      } catch (error) {
        if (!read.isAborted) throw error
      }
    }
  }
  const methods = store as Record<string, Method>
  for (const name of ['_get', '_getMany', '_has', '_hasMany']) {
    const method = methods[name] as Method
    methods[name] = (key, options) =>
      repeat(Array.isArray(key) ? key[0] : key, async () => method.call(store, key, options))
  }
  const open = methods['_iterator'] as Method
  methods['_iterator'] = options => {
    const iterator = open.call(store, options)
    const nextv: Method = iterator._nextv
    iterator._nextv = (...args: unknown[]) => {
      // browser-level keeps an iterator's position in properties that have symbols as names.
      const position = { ...iterator }
      return repeat(options.gte ?? options.gt, async () => nextv.apply(iterator, args), () => {
        const isKnown = Object.getOwnPropertySymbols(position).length > 0
        if (!isKnown) throw new DOMException('The page was suspended', 'AbortError')
        Object.assign(iterator, position)
      })
    }
    return iterator
  }
}
