/** Tickets in `quorum-level/table`, on a node or in a client. */
import type { TableOwner } from '../../../lib/add-ons/table/index.ts'
import type { OpenTickets, Ticket } from './tickets.ts'
import { ticketIndexes } from './tickets.ts'

export function levelTickets (owner: TableOwner): OpenTickets {
  return async (name, names) => {
    // Loaded here, so that it counts in no other scenario's memory.
    const { table } = await import('../../../lib/add-ons/table/index.ts')
    const indexes = Object.fromEntries(names.map(index => [index, ticketIndexes[index]])) as typeof ticketIndexes
    const tickets = table(owner, name, { key: ['id'], indexes })
    await tickets.ready()
    return {
      insert: ticket => tickets.insert(ticket),
      insertAll: all => names.length === 0
        ? tickets.rows.batch(all.map(ticket => ({ type: 'put', key: tickets.keyOf(ticket.id), value: ticket })))
        : Promise.all(all.map(ticket => tickets.insert(ticket))),
      page: async (agent, limit) => (await tickets.find('byAgent', { eq: [agent, 'open'], reverse: true, limit })).rows as Ticket[],
      async counts () {
        const counts = [await tickets.count('primary')]
        for (const index of names) counts.push(await tickets.count(index))
        return counts
      }
    }
  }
}
