/** The one grammar for durations that people type: in command flags, and in times like '10 minutes ago'. */

const UNITS: ReadonlyArray<readonly [names: RegExp, ms: number]> = [
  [/^(ms|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  [/^(m|mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
  [/^(w|weeks?)$/i, 7 * 86_400_000]
]

/** The whole milliseconds of a text like `90s`, `1.5h`, `1h30m` or `2 weeks`; NaN if it is no duration. */
export function parseDuration (text: string): number {
  if (!/^\s*(\d+(\.\d+)?\s*[a-z]+\s*)+$/i.test(text)) return NaN
  let ms = 0
  for (const [, count, unit = ''] of text.matchAll(/([\d.]+)\s*([a-z]+)/gi)) {
    // A capital M alone is months in many other programs.
    ms += Number(count) * (UNITS.find(([names]) => unit !== 'M' && names.test(unit))?.[1] ?? NaN)
  }
  return Math.round(ms)
}
