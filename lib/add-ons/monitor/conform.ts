/** The fields of `given` that have this shape, and the rest from the pattern. Lists are left to the caller. */
export function conformTo<T extends object> (pattern: T, given: unknown): T {
  const from = typeof given === 'object' && given !== null ? given as Record<string, unknown> : {}
  return Object.fromEntries(Object.entries(pattern).map(([name, value]) => {
    const { [name]: other } = from
    if (Array.isArray(value)) return [name, value]
    return [name, typeof value === 'object' ? conformTo(value, other) : typeof other === typeof value ? other : value]
  })) as T
}
