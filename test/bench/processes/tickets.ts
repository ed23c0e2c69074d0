/** The load of the scenario `tables`, which is the same on a node, in a client and for PostgreSQL. */
import { freshKey, numberedKey, valueOf } from './entries.ts'
import type { Rate } from './remote.ts'
import { measureRate } from './remote.ts'

export interface Ticket {
  id: string
  agent: string
  status: string
  createdAt: number
  mail: string
  text: string
}

export const ticketIndexes = {
  byAgent: { fields: ['agent', 'status', 'createdAt'] },
  byMail: { fields: ['mail'], unique: true },
  byStatus: { fields: ['status', 'createdAt'] }
} as const

export type TicketIndex = keyof typeof ticketIndexes

/** `'many'`: `putMany()`, or `INSERT` with many rows. `'copy'`: PostgreSQL's `COPY`. A number: so many callers of `insert()`. */
export type ImportMethod = 'many' | 'copy' | number

export type UpdateCall = 'closeAll' | 'closeInPages'

export interface TicketTable {
  insert (ticket: Ticket): Promise<unknown>
  insertAll (tickets: Ticket[]): Promise<unknown>
  load (tickets: Iterable<Ticket>, method: 'many' | 'copy'): Promise<unknown>
  /** Closes the agent's open tickets in one call, and resolves with their number. Absent in releases without `updateMany()`. */
  closeAll? (agent: string): Promise<number>
  /** The same by a loop over pages, each in a transaction. Absent in PostgreSQL. */
  closeInPages? (agent: string): Promise<number>
  /** Deletes the agent's closed tickets, and resolves with their number. */
  deleteClosed (agent: string): Promise<number>
  /** One `delMany()` of all rows. Absent in PostgreSQL, and in releases without `putMany()` and `delMany()`. */
  deleteAll? (): Promise<number>
  /** The agent's open tickets, newest first. */
  page (agent: string, limit: number): Promise<Ticket[]>
  /** The number of rows, followed by that of each index's entries where they can be counted. */
  counts (): Promise<number[]>
}

/** Resolves when the table exists and these indexes are built. */
export type OpenTickets = (name: string, indexes: readonly TicketIndex[]) => Promise<TicketTable>

export interface TicketMethods {
  openTickets (name: string, indexes: readonly TicketIndex[]): Promise<void>
  /** Writes the rows that `pageRate()` expects. */
  fillTickets (name: string, rows: number): Promise<void>
  /** These two resolve with rows a second. The second takes the imported rows of one of the `importedAgents`. */
  importRate (name: string, rows: number, method: ImportMethod): Promise<number>
  queryRate (name: string, rows: number, call: UpdateCall | 'deleteClosed', agent: number): Promise<number>
  hasBulkCalls (name: string): boolean
  updateCalls (name: string): UpdateCall[]
  /** Rows a second. */
  deleteAllRate (name: string, rows: number): Promise<number>
  insertRate (name: string, callers: number, ms: number): Promise<Rate>
  /** Each page is that of a random agent, and is verified. */
  pageRate (name: string, rows: number, callers: number, ms: number): Promise<Rate>
  startInserts (name: string, callers: number): void
  stopInserts (): Promise<Rate>
  /** Throws unless the table and each of its indexes have so many rows. */
  verifyTickets (name: string, rows: number): Promise<void>
}

const pageSize = 20
const rowsPerAgent = 50
const rowsPerFill = 50
export const importedAgents = 20
const textBytes = 100
const below = (limit: number): number => Math.floor(Math.random() * limit)
const agentsOf = (rows: number): number => Math.max(1, Math.floor(rows / rowsPerAgent))

function ticketOf (id: string, agent: number, createdAt: number): Ticket {
  return { id, agent: `agent${agent}`, status: 'open', createdAt, mail: `${id}@example.com`, text: valueOf(textBytes) }
}

/** The agents take turns, so the rows of a page are spread over the table. */
async function readPage (table: TicketTable, rows: number): Promise<void> {
  const agents = agentsOf(rows)
  const agent = below(agents)
  const newest = rows - 1 - (rows - 1 - agent) % agents
  const page = await table.page(`agent${agent}`, pageSize)
  if (page.length !== pageSize || page.some((row, i) => row.createdAt !== newest - i * agents || row.text.length !== textBytes)) {
    throw new Error(`the page of agent${agent} is wrong: ${JSON.stringify(page.map(({ id }) => id))}`)
  }
}

export function ticketMethods (open: OpenTickets): TicketMethods {
  const tables = new Map<string, TicketTable>()
  const insert = (name: string): Promise<unknown> => tables.get(name)!.insert(ticketOf(freshKey(), below(200), Date.now()))
  let stop: () => Promise<Rate>
  return {
    async openTickets (name, indexes) { tables.set(name, await open(name, indexes)) },
    async fillTickets (name, rows) {
      let next = 0
      await Promise.all(Array.from({ length: 4 }, async () => {
        while (next < rows) {
          const numbers = Array.from({ length: Math.min(rowsPerFill, rows - next) }, () => next++)
          await tables.get(name)!.insertAll(numbers.map(n => ticketOf(numberedKey(n), n % agentsOf(rows), n)))
        }
      }))
    },
    async importRate (name, rows, method) {
      const table = tables.get(name)!
      const tickets = (function * () {
        for (let n = 0; n < rows; n++) yield ticketOf(numberedKey(n), n % importedAgents, n)
      })()
      const begun = performance.now()
      if (typeof method === 'string') await table.load(tickets, method)
      else await Promise.all(Array.from({ length: method }, async () => { for (const ticket of tickets) await table.insert(ticket) }))
      return rows / (performance.now() - begun) * 1000
    },
    async queryRate (name, rows, call, agent) {
      const begun = performance.now()
      const count = await tables.get(name)![call]!(`agent${agent}`)
      if (count !== Math.ceil((rows - agent) / importedAgents)) throw new Error(`${call} has changed ${count} of ${rows} rows`)
      return count / (performance.now() - begun) * 1000
    },
    hasBulkCalls: name => tables.get(name)!.deleteAll !== undefined,
    updateCalls: name => (['closeAll', 'closeInPages'] as const).filter(call => call in tables.get(name)!),
    async deleteAllRate (name, rows) {
      const begun = performance.now()
      const count = await tables.get(name)!.deleteAll!()
      if (count !== rows) throw new Error(`delMany() has deleted ${count} of ${rows} rows`)
      return count / (performance.now() - begun) * 1000
    },
    insertRate: (name, callers, ms) => measureRate(() => insert(name), callers, ms),
    pageRate: (name, rows, callers, ms) => measureRate(() => readPage(tables.get(name)!, rows), callers, ms),
    startInserts (name, callers) {
      const begun = performance.now()
      const state = { calls: 0, isStopped: false }
      const loops = Promise.all(Array.from({ length: callers }, async () => {
        for (; !state.isStopped; state.calls++) await insert(name)
      }))
      stop = async () => {
        state.isStopped = true
        await loops
        return { calls: state.calls, perSecond: state.calls / (performance.now() - begun) * 1000 }
      }
    },
    stopInserts: () => stop(),
    async verifyTickets (name, rows) {
      const counts = await tables.get(name)!.counts()
      if (counts.some(count => count !== rows)) throw new Error(`${rows} rows were acknowledged, and ${name} and its indexes have ${counts.join(', ')}`)
    }
  }
}
