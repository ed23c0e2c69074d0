// Compiled, never run: what is written has the types of the database, or of the sublevel that is named.
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'
import type { ReplicatorError } from '../../index.ts'

interface User { name: string, age?: number }

const db = new ClassicLevel<string, User>('x', { valueEncoding: 'json' })
const numbers = db.sublevel<string, number>('numbers', { valueEncoding: 'json' })
const replicator = Replicator(db)

export async function write (): Promise<void> {
  const user = await db.get('ann')
  await replicator.put('ann', { name: 'Ann' }, { ifValue: user })
  await replicator.put('ann', { name: 'Ann' }, { ifAbsent: true, ttlMs: 1000 })
  await replicator.put('one', 1, { db: numbers, ifValue: 0 })
  await replicator.put('text', 'any', { valueEncoding: 'utf8' })
  // @ts-expect-error no such property
  await replicator.put('ann', { nmae: 'Ann' })
  // @ts-expect-error of another type
  await replicator.put('one', 'text', { db: numbers })
  await replicator.put('one', 1, { sublevel: numbers, keepTtl: true })
  // @ts-expect-error of another type
  await replicator.put('one', 'text', { sublevel: numbers })
  // @ts-expect-error of another type
  await replicator.put('ann', 'Ann', { ifAbsent: true })
  // @ts-expect-error of another type
  await replicator.put('ann', { name: 'Ann' }, { ifValue: 1 })
  await replicator.batch([{ type: 'put', key: 'one', value: 1 }], { db: numbers, ttlMs: 1000 })
  await db.put('ann', { name: 'Ann' }, { ifValue: user, keepTtl: true })
  await db.batch([{ type: 'del', key: 'one', db: numbers, ifValue: 1 }], { ifAbsent: false })
  await db.batch().put('ann', { name: 'Ann' }, { ifAbsent: true }).write({ ttlMs: 1000 })
  // @ts-expect-error a del has no TTL
  await db.del('ann', { ttlMs: 1000 })
  const count: number = await replicator.increment('one', 1, { db: numbers, ttlMs: 1000 })
  // @ts-expect-error a repeated call has no result
  const repeated: number = await replicator.increment('one', count, { idempotencyKey: 'once' })
  console.log(repeated, await replicator.timeLeft('one', { sublevel: numbers }))
  await replicator.transaction(async tx => {
    tx.put('one', await tx.timeLeft('one', { db: numbers }) ?? 0, { sublevel: numbers, keepTtl: true })
    tx.batch([{ type: 'put', key: 'one', value: 1, db: numbers }])
    tx.put('ann', { name: (await tx.get('ann'))?.name ?? 'Ann' })
    tx.put('one', (await tx.get('one', { db: numbers }) ?? 0) + 1, { db: numbers })
    // @ts-expect-error no such property
    tx.put('ann', { nmae: 'Ann' })
  })
}

export async function follow (): Promise<void> {
  for await (const { changes } of replicator.changes()) {
    for (const { key, value } of changes ?? []) console.log(key, value?.name)
  }
}

replicator.on('error', ({ code }) => { console.log(code) })
export const taken = (error: ReplicatorError): unknown => error.key
