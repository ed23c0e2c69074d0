/** The guide's `issues.js` on Dexie: an index that fits the query, no outbox, and a bare event stream for remote changes. */
import Dexie from 'dexie'
import { useLiveQuery } from 'dexie-react-hooks'

const db = new Dexie('dexie')
db.version(1).stores({ issues: 'id, [status+rank]' })
if (await db.issues.get('i000000') === undefined) await db.issues.bulkPut(await (await fetch('/all')).json())
const events = new globalThis.EventSource('/events')
events.onmessage = ({ data }) => db.issues.put(JSON.parse(data))

export function useIssues (status) {
  const query = () => db.issues.where('[status+rank]').between([status, -Infinity], [status, Infinity]).limit(50).toArray()
  return useLiveQuery(query, [status], [])
}

export const edit = (id, changes) => db.issues.update(id, changes)
export const isSettled = () => events.readyState === events.OPEN
