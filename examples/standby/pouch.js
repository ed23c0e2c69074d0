// PouchDB for one term of runActive(). Install pouchdb@9 and abstract-leveldown@6.
import { randomUUID } from 'node:crypto'
import { callbackify } from 'node:util'
import PouchDB from 'pouchdb'
import { asLeveldown } from './leveldown.js'

/** PouchDB begins each key with U+00FF, so this range excludes sublevels. */
const POUCH_KEYS = { gte: '\u00ff', lt: '\u0100' }

/**
 * Returns a PouchDB constructor whose databases are fenced. Call this once in each term.
 *
 * @param {import('quorum-level/lock').Term} term
 * @param {string} [rootName] The database whose directory the node wraps. Each other one, and each view, is a sublevel.
 * @returns {PouchDB.Static}
 */
export function pouchOf (term, rootName) {
  const root = term.open()
  const open = name => name === rootName ? term.open() : root.sublevel(encodeURIComponent(name).replaceAll('!', '%21'))

  function db (name) { return asLeveldown(open(name)) }
  // PouchDB caches the stores of views under this function's name, even after close(), so each term needs a new name.
  Object.defineProperty(db, 'name', { value: `term-${randomUUID()}` })
  // Without this, PouchDB's destroy() reports success and deletes nothing.
  db.destroy = callbackify(async name => {
    const store = open(name)
    await store.clear(POUCH_KEYS)
    await store.close()
  })
  // PouchDB's migration looks for files of early versions in the working directory.
  return PouchDB.defaults({ db, migrate: false })
}

/**
 * Ends the process if the term has failed, because an interrupted update blocks PouchDB's global queue for that view.
 * A read rejects after a failed term, but not during a graceful shutdown.
 *
 * @param {import('quorum-level/lock').Term} term
 * @returns {Promise<void>}
 */
export async function exitIfFailed (term) {
  await term.open().get('any').catch(() => {
    console.error('The term has failed. Exiting, so that PouchDB is loaded again')
    process.exit(1)
  })
}
