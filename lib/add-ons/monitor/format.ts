/** Human-readable numbers and times. */
export function decimal (value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 })
}

/** `1 write`, `2 writes`. */
export function counted (count: number, one: string, many = `${one}s`): string {
  return `${decimal(count)} ${count === 1 ? one : many}`
}

export function duration (ms: number): string {
  if (ms < 999.5) return `${decimal(ms)} ms`
  if (ms < 120_000) return `${decimal(ms / 1000)} s`
  return ms < 7_200_000 ? `${decimal(ms / 60_000)} min` : `${decimal(ms / 3_600_000)} h`
}

export function size (bytes: number): string {
  const [unit, name] = units.find(([unit]) => bytes >= unit) ?? [1, 'B']
  return `${decimal(bytes / unit)} ${name}`
}

const units = [[1e12, 'TB'], [1e9, 'GB'], [1e6, 'MB'], [1e3, 'kB']] as const

/** Formats a time in UTC, with the date unless it is today. */
export function timeOf (at: number, now = at): string {
  const [day = '', time = ''] = new Date(at).toISOString().split('T')
  return `${new Date(now).toISOString().startsWith(day) ? '' : `${day} `}${time.slice(0, 8)}`
}

/** Formats a past time and its age. Without `isExact`, adds "or earlier". */
export function sinceOf (at: number, now: number, isExact = true): string {
  const ago = duration(Math.max(0, now - at))
  return isExact ? `${timeOf(at, now)} UTC (${ago})` : `${timeOf(at, now)} UTC or earlier (over ${ago})`
}
