/**
 * Takes each field from `given` if its type matches that in `pattern`, or else from `pattern`. Arrays are left to the
 * caller.
 */
export function conformTo<T extends object> (pattern: T, given: unknown): T {
  const from = typeof given === 'object' && given !== null ? given as Record<string, unknown> : {}
  return Object.fromEntries(Object.entries(pattern).map(([name, value]) => {
    const { [name]: other } = from
    if (Array.isArray(value)) return [name, value]
    return [name, typeof value === 'object' ? conformTo(value, other) : typeof other === typeof value ? other : value]
  })) as T
}
