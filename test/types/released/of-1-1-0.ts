// A program of 1.1.0 that uses what that release has added: `runActive()` and its term.
import type { AbstractLevel } from 'abstract-level'
import type { Lockable, Term } from 'quorum-level/lock'
import { runActive } from 'quorum-level/lock'

declare const replicator: Lockable

async function count (signal: AbortSignal, term: Term): Promise<number> {
  const db: AbstractLevel<any, string, number> = term.open<string, number>({ valueEncoding: 'json' })
  if (!signal.aborted) await db.put('token', term.token)
  return await db.get('token') ?? 0
}

export const token: Promise<number | undefined> = runActive(replicator, 'counter', count, { onClose: 'resolve' })
