import type { LockRequest } from './lock.ts'

/**
 * An exclusive lock for pages without Web Locks: an open connection to an empty IndexedDB database. The browser deletes
 * a database only when all connections to it have closed, and closes those of a tab that ends.
 */
export const requestIndexedDbLock: LockRequest = async (name, { held, released, onLost }) => {
  let connection: IDBDatabase | null = null
  while (connection === null) connection = await recreate(name, held)
  connection.onclose = onLost
  void released.then(() => { connection.close() })
}

/** Null if another tab has created the database first. */
function recreate (name: string, signal: AbortSignal): Promise<IDBDatabase | null> {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    signal.addEventListener('abort', () => { reject(signal.reason) })
    // Requests for one name run in order, and cannot be withdrawn.
    indexedDB.deleteDatabase(name)
    const request = indexedDB.open(name)
    let isCreator = false
    request.onupgradeneeded = () => { isCreator = true }
    request.onerror = () => { reject(request.error) }
    request.onsuccess = () => {
      if (isCreator && !signal.aborted) return resolve(request.result)
      request.result.close()
      resolve(null)
    }
  })
}
