import type { Settings } from '../config/options.ts'
import { corruptionRemedy, damageRemedy, keepAdvice, replaceAdvice } from '../store/store-error.ts'
import type { StoreGuard } from '../store/store-guard.ts'

type NodeKind = Pick<Settings, 'role' | 'autopilot' | 'consistency'>

/**
 * Adapts the repair advice in an error and its causes to this node's role. The store's advice assumes a plain member,
 * which accepts `replaces` and receives a snapshot. The only copy of its data must be kept instead.
 */
export function fitRemedy (error: unknown, settings: NodeKind, guard?: StoreGuard): void {
  if (!(error instanceof Error)) return
  fitRemedy(error.cause, settings, guard)
  if (!error.message.includes(damageRemedy)) return
  const fit = (text = ''): string => text
    .replace(corruptionRemedy, guard?.isOnlyCopy === true ? keepAdvice : '$&')
    .replace(damageRemedy, remedyFor(settings))
  error.stack = fit(error.stack)
  error.message = fit(error.message)
}

function remedyFor ({ role, autopilot, consistency }: NodeKind): string {
  if (role === 'witness') return `${replaceAdvice}: then it votes again with the others`
  if (role === 'member' && autopilot === null && consistency !== 'eventual') return damageRemedy
  const restart = 'the database of this node, and start it again: then it gets a copy from the others'
  if (consistency !== 'eventual') return `Delete ${restart}`
  return `Read what you need of its data, after release(). Then delete ${restart}, ` +
    'without the writes that it had not sent'
}
