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
  return table(replicator, 'users', { strict: true, schema: User, stamps: ['lowerName'], indexes })
}

export function isNameTaken (error: unknown): boolean {
  const { code, index } = error as { code?: string, index?: string }
  return code === 'LEVEL_CONDITION_FAILED' && index === 'byName'
}

/** Builds the index, and adds `lowerName` to the rows that lack it, as those of version 0.5.0 do. Safe to repeat. */
export async function migrate (users: Users): Promise<void> {
  await users.ready()
  const rewrite = (id: string): Promise<unknown> => users.update(id, user => user).catch((error: unknown) => {
    if (!isNameTaken(error)) throw error
    console.error(`The user ${id} cannot log in: another user has the same name`)
  })
  const ids: string[] = []
  for await (const [id, { lowerName }] of users.rows.iterator()) {
    if (lowerName === undefined && ids.push(id) === 100) await Promise.all(ids.splice(0).map(rewrite))
  }
  await Promise.all(ids.map(rewrite))
}
