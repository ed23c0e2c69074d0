/** The table of the users. Its keys are their ids. */
import type { Replicator } from 'quorum-level'
import { table } from 'quorum-level/table'
import type { Table } from 'quorum-level/table'
import { z } from 'zod'

/** The schema fills in `lowerName`, so that the index ignores case. The tools cannot do that, so both are read-only. */
const User = z.object({ name: z.string() })
  .transform(({ name }) => ({ name, lowerName: name.toLowerCase() }))
  .pipe(z.object({ name: z.string().readonly(), lowerName: z.string().readonly() }))
const indexes = { byName: { fields: ['lowerName'], unique: true } } as const

export type Users = Table<z.output<typeof User>, z.input<typeof User>, undefined, typeof indexes>

export function usersOf (replicator: Replicator): Users {
  return table(replicator, 'users', { schema: User, stamps: ['lowerName'], indexes })
}

export function isNameTaken (error: unknown): boolean {
  const { code, index } = error as { code?: string, index?: string }
  return code === 'LEVEL_CONDITION_FAILED' && index === 'byName'
}
