// Compiled, never run: one type covers a client and a replicator.
import { ClassicLevel } from 'classic-level'
import type { ClientOrReplicator } from 'quorum-level'
import { Replicator } from 'quorum-level'
import type { ClientOrReplicator as FromClient } from 'quorum-level/client'
import { connect } from 'quorum-level/client'
import { KeyvStore } from 'quorum-level/keyv'
import { live } from 'quorum-level/live'
import { acquire, runOnOne } from 'quorum-level/lock'
import { queue } from 'quorum-level/queue'
import { RateLimitStore } from 'quorum-level/rate-limit'
import { versioned } from 'quorum-level/schema'
import { SessionStore } from 'quorum-level/session'
import { table } from 'quorum-level/table'
import type { SimCluster } from '../../lib/tools/sim/index.ts'

const client = connect<string, number>('')
const replicator = Replicator(new ClassicLevel<string, number>('db'))
declare const machine: SimCluster['machines'][number]

export const typed: Array<ClientOrReplicator<string, number>> = [client, replicator, machine.replicator]
export const untyped: FromClient[] = [client, replicator, machine.replicator, connect(''), ...typed]
// @ts-expect-error the database of a node is neither
export const plain: ClientOrReplicator = replicator.db
// @ts-expect-error its values are numbers
export const ofClient: ClientOrReplicator<string, boolean> = client
// @ts-expect-error its values are numbers
export const ofReplicator: ClientOrReplicator<string, boolean> = replicator

export async function calls (db: ClientOrReplicator<string, number>): Promise<number[]> {
  // @ts-expect-error the values are numbers
  await db.transaction(tx => tx.put('key', 'text'))
  // @ts-expect-error a repeated call resolves with undefined
  const repeated: number = await db.transaction(() => 1, { idempotencyKey: 'once' })
  // @ts-expect-error a replicator has no plain reads
  await db.get('key')
  return [repeated, await db.transaction(async tx => await tx.get('key') ?? 0), await db.increment('key')]
}

export const addOns = (db: ClientOrReplicator<string, number>) => [
  table(db, 'rows'), queue(db, 'jobs'), acquire(db, 'lock'), runOnOne(db, 'job', async () => 1), live(db, { secret: '' }),
  new KeyvStore(db), new RateLimitStore(db), new SessionStore(db), versioned(db, {})
]

// A union can be called only if both have the same types of keys and values.
export const union = (db: typeof client | typeof replicator) => db.transaction(tx => tx.put('key', 1))
