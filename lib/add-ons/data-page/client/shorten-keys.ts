/** A key with more characters is shortened. */
const WHOLE_CHARS = 200
/** The characters that stay at a key's start, at its end, and on each side of its first difference from a neighbour. */
const KEPT = { start: 60, end: 40, around: 15 }

/**
 * Shortens the long ones among sorted keys, so that each still shows where it differs from its neighbours. Each gap
 * shows its length, since keys may differ only in the length of their padding.
 */
export function shortenKeys (keys: readonly string[]): string[] {
  const all = keys.map(key => [...key])
  return all.map((chars, i) => {
    if (chars.length <= WHOLE_CHARS) return chars.join('')
    const differences = [all[i - 1], all[i + 1]].map(other => chars.findIndex((char, at) => char !== other?.[at]))
    const isKept = (at: number): boolean => at < KEPT.start || at >= chars.length - KEPT.end ||
      differences.some(difference => Math.abs(at - difference) <= KEPT.around)
    let label = ''
    let gap = 0
    for (const [at, char] of chars.entries()) {
      if (isKept(at)) label += gap === 0 ? char : `…${gap}…${char}`
      gap = isKept(at) ? 0 : gap + 1
    }
    return label
  })
}
