/** Runs the cases of `option-cases.ts` on one database. */
import type { Opened } from './database-paths.ts'
import { contentsOf, peerContents, settled } from './database-paths.ts'
import type { OptionCase } from './option-cases.ts'
import { FILL } from './option-cases.ts'

const HOUR = 3_600_000

export interface Effect {
  readonly result: unknown
  readonly stored?: unknown
  readonly onPeer?: unknown
  readonly hoursLeft?: number | null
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
  // eslint-disable-next-line no-new-func
  const evaluate = async (code: string): Promise<any> => new Function('db', 'sub', 'snapshot', `return ${code}`)(db, sub, snapshot)
  const fill = await evaluate(FILL)
  if (hasAdded) {
    fill[0].ttlMs = HOUR
    await within(db.del('k0', { idempotencyKey: 'used' }))
  }
  await within(db.batch(fill))
  for (const { code, option, writes } of cases) {
    const result = await within(evaluate(`db.${code(option)}`).catch(error => error.code ?? error.name))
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
