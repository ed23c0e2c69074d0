/** The versions of this package: three numbers, perhaps with a pre-release such as `-rc.1`. */
export const VERSION = /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-[a-z]+\.(0|[1-9]\d*))?$/

/** Negative if `a` comes first. A pre-release comes before its release. */
export function compareVersions (a: string, b: string): number {
  if (a.startsWith(`${b}-`)) return -1
  return b.startsWith(`${a}-`) ? 1 : a.localeCompare(b, 'en', { numeric: true })
}
