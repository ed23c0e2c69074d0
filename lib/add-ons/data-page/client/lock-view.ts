/** Lists the locks by name, which needs the admin token. The status page shows no names of locks. */
import type { HeldLock } from '../../http-api/protocol.ts'
import { counted, decimal } from '../../monitor/format.ts'
import { call } from './api.ts'
import type { Content } from './dom.ts'
import { button, element, grid, heading, note } from './dom.ts'
import type { View } from './view.ts'
import { cellOf } from './view.ts'

const LIST_BYTES = 2 ** 17

export async function locksView ({ signal, show }: View): Promise<Content> {
  const { lines, end } = await call<HeldLock, { isCut?: true }>('locks', {}, signal, LIST_BYTES)
  const rows = lines.map(({ name, holder, waiting }) =>
    [name, holder?.name || holder?.id || '–', decimal(waiting)].map(text => element('span', cellOf(text))))
  return [
    heading('Locks', button('Refresh', show)),
    end.isCut === true && note(`Showing the first ${counted(rows.length, 'lock')}. For all, use quorum-level locks.`),
    rows.length === 0 ? note('No lock is held.', 'card soft') : grid(['Lock', 'Holder', 'Waiting'], rows)
  ]
}
