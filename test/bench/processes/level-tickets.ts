/** Tickets in `quorum-level/table`, on a node or in a client. */
import type { TableOwner } from '../../../lib/add-ons/table/index.ts'
import { addOnOf } from './remote.ts'
import type { OpenTickets, Ticket } from './tickets.ts'
import { ticketIndexes } from './tickets.ts'

/** `library` is the URL of the index.js that `owner` comes from. */
export function levelTickets (owner: TableOwner, library?: string): OpenTickets {
  return async (name, names) => {
    // Loaded here, so that it counts in no other scenario's memory.
    const { table }: typeof import('../../../lib/add-ons/table/index.ts') = await import(addOnOf('table', library))
    const indexes = Object.fromEntries(names.map(index => [index, ticketIndexes[index]])) as typeof ticketIndexes
    const tickets = table(owner, name, { key: ['id'], indexes })
    await tickets.ready()
    return {
      insert: ticket => tickets.insert(ticket),
      insertAll: all => names.length === 0
        ? tickets.rows.batch(all.map(ticket => ({ type: 'put', key: tickets.keyOf(ticket.id), value: ticket })))
        : Promise.all(all.map(ticket => tickets.insert(ticket))),
      load: all => tickets.putMany(all),
      ...tickets.updateMany !== undefined && {
        closeAll: agent => tickets.updateMany('byAgent', { eq: [agent, 'open'] }, row => { row.status = 'closed' })
      },
      async closeInPages (agent) {
        let count = 0
        let after: string | undefined
        do {
          const { rows, cursor } = await tickets.find('byAgent', { eq: [agent, 'open'], limit: 500, after })
          await owner.transaction(tx => Promise.all(rows.map(({ id }) => tickets.update(id, row => { row.status = 'closed' }, { tx }))))
          count += rows.length
          after = cursor
        } while (after !== undefined)
        return count
      },
      deleteClosed: agent => tickets.delMany('byAgent', { eq: [agent, 'closed'] }),
      ...tickets.delMany !== undefined && { deleteAll: () => tickets.delMany('byAgent', {}) },
      page: async (agent, limit) => (await tickets.find('byAgent', { eq: [agent, 'open'], reverse: true, limit })).rows as Ticket[],
      async counts () {
        const counts = [await tickets.count('primary')]
        for (const index of names) counts.push(await tickets.count(index))
        return counts
      }
    }
  }
}
