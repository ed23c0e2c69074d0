export type KeyRange = Partial<Record<'gt' | 'gte' | 'lt' | 'lte', Buffer>>

/** Latin-1 strings sort as their bytes do. */
export function textOf (key: Buffer): string { return key.toString('latin1') }

/** Both bounds, in Latin-1. The callers take them as inclusive. */
export function spanOf ({ gt, gte, lt, lte }: KeyRange): [lower: string, upper: string] {
  return [textOf((gt ?? gte) as Buffer), textOf((lt ?? lte) as Buffer)]
}

/** A multiset of keys, in Latin-1. */
export class KeyCounts {
  readonly #counts = new Map<string, number>()

  has (key: string): boolean { return this.#counts.has(key) }

  hasAnyIn (range: KeyRange): boolean {
    const [lower, upper] = spanOf(range)
    for (const key of this.#counts.keys()) if (key >= lower && key <= upper) return true
    return false
  }

  add (keys: readonly string[], change: number): void {
    for (const key of keys) {
      const count = (this.#counts.get(key) ?? 0) + change
      if (count === 0) this.#counts.delete(key)
      else this.#counts.set(key, count)
    }
  }
}
