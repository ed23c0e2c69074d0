/** The search domains for unqualified names. See resolv.conf(5). */
export interface SearchList {
  readonly domains: readonly string[]
  /** A name with at least this many dots is tried unchanged first. */
  readonly dots: number
}

/** Parses resolv.conf. The last line of each kind wins. */
export function readSearchList (text: string): SearchList {
  let domains: string[] = []
  for (const line of text.split('\n')) {
    const [keyword, ...values] = line.trim().split(/\s+/)
    if (keyword === 'search') domains = values
    else if (keyword === 'domain') domains = values.slice(0, 1)
  }
  const dots = Number([...text.matchAll(/^\s*options\b.*\sndots:(\d+)/gm)].pop()?.[1] ?? 1)
  return { domains: domains.filter(domain => domain !== '.').map(domain => domain.replace(/\.$/, '')), dots }
}

/** Lists the names to query, in order. A trailing dot means fully qualified. */
export function namesFor (name: string, { domains, dots }: SearchList): string[] {
  if (name.endsWith('.')) return [name]
  const inDomains = domains.map(domain => `${name}.${domain}`)
  return name.split('.').length > dots ? [name, ...inDomains] : [...inDomains, name]
}
