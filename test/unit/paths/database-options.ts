/** Runs the cases of `option-cases.ts` on one database. */
import type { Opened } from './database-paths.ts'
import { contentsOf, peerContents, settled } from './database-paths.ts'
import type { OptionCase } from './option-cases.ts'
import { ephemeralCases, FILL } from './option-cases.ts'

const HOUR = 3_600_000

export interface Effect {
  readonly result: unknown
  readonly stored?: unknown
  readonly onPeer?: unknown
  readonly hoursLeft?: number | null
}

/** Closes the database, and calls `open`. Resolves with what that has done, and with the options of the hook `postopen`. */
async function reopen (db: any, open: (seen: unknown[]) => Promise<void>): Promise<unknown[]> {
  const seen: unknown[] = []
  const hook = async ({ createIfMissing, errorIfExists }: any): Promise<void> => { seen.push({ createIfMissing, errorIfExists }) }
  await db.close()
  db.hooks.postopen.add(hook)
  const outcome = await open(seen).then(() => db.status, error => error.code ?? error.name)
  await db.open()
  db.hooks.postopen.delete(hook)
  return [outcome, ...seen, await db.get('k1')]
}

/** The keys that the peer has after puts with and without `ephemeral`, and again when the database has closed. */
export async function keysAroundClose (opened: Opened): Promise<string[][]> {
  const { db } = opened
  // The peer of an eventual node keeps them for `leaseMs`: see "What else travels" in docs/reference/exchange.md.
  const lagMs = opened.owner.exchange == null ? 0 : 61_000
  const keysOnPeer = async (pauseMs: number): Promise<string[]> => (await opened.readPeer(pauseMs)).map(([key]) => Buffer.from(key, 'hex').toString())
  const calls = [...ephemeralCases('owned').map(({ code, option }) => code(option)), ...ephemeralCases('plain').map(({ code }) => code(''))]
  for (const call of calls) {
    // eslint-disable-next-line no-new-func
    if (await settled(opened, new Function('db', `return db.${call}`)(db)) === undefined) throw new Error(`${call} hangs`)
  }
  const before = await keysOnPeer(1000)
  if (await settled(opened, db.close()) === undefined) throw new Error('close() hangs')
  return [before, await keysOnPeer(lagMs)]
}

/** With `hasAdded`, the data also have a TTL and a used idempotency key. */
export async function effectsOf (opened: Opened, cases: readonly OptionCase[], hasAdded: boolean): Promise<Effect[]> {
  const { db, owner } = opened
  const within = async <T>(promise: Promise<T>): Promise<T> => {
    const ended = await settled(opened, promise)
    if (ended === undefined) throw new Error(`Case ${effects.length} hangs`)
    return ended.value
  }
  const effects: Effect[] = []
  const sub = db.sublevel('sub')
  const snapshot = db.supports.explicitSnapshots === true ? db.snapshot() : undefined
  const scope = { db, sub, snapshot, reopen: reopen.bind(null, db) }
  // eslint-disable-next-line no-new-func
  const evaluate = async (code: string): Promise<any> => new Function(...Object.keys(scope), `return ${code}`)(...Object.values(scope))
  const fill = await evaluate(FILL)
  if (hasAdded) {
    fill[0].ttlMs = HOUR
    await within(db.del('k0', { idempotencyKey: 'used' }))
  }
  await within(db.batch(fill))
  for (const { code, option, writes } of cases) {
    const call = code(option)
    const result = await within(evaluate(call.startsWith('(') ? call : `db.${call}`).catch(error => error.code ?? error.name))
    if (!writes) {
      effects.push({ result })
      continue
    }
    const stored = await within(contentsOf(db))
    const leftMs = hasAdded ? await within<number | null>(owner.timeLeft('k0')) : null
    effects.push({ result, stored, onPeer: await peerContents(opened, stored), hoursLeft: leftMs === null ? null : Math.round(leftMs / HOUR) })
    await within(db.batch([...stored.map(([key]) => ({ type: 'del', key, keyEncoding: 'hex' })), ...fill]))
  }
  await within(db.close())
  opened.end?.()
  return effects
}
