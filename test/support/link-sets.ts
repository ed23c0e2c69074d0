/** 'out': nothing from the first member of a link reaches the second. 'in': the reverse. 'reset': both ways, and both are told. */
export const cuts = ['silent', 'reset', 'out', 'in'] as const

/** Members are numbered, and 0 coordinates. */
export type Link = readonly [number, number]

/** Every set of links that differs in more than the numbers of the followers. */
export function linkSets (nodes: number): Link[][] {
  const members = [...Array(nodes).keys()]
  const all = members.flatMap(a => members.slice(a + 1).map((b): Link => [a, b]))
  const renamings = orders(members.slice(1)).map(order => [0, ...order])
  const shapeOf = (links: Link[], to: number[]): number => links.reduce((sum, [a, b]) => sum + 2 ** (2 ** (to[a] ?? 0) + 2 ** (to[b] ?? 0)), 0)
  const sets = new Map<number, Link[]>()
  for (let bits = 1; bits < 2 ** all.length; bits++) {
    const links = all.filter((_, i) => (bits >> i & 1) === 1)
    const shape = Math.min(...renamings.map(to => shapeOf(links, to)))
    if (!sets.has(shape)) sets.set(shape, links)
  }
  return [...sets.values()]
}

/** The members that one reaches, itself included. */
export function reachedBy (member: number, nodes: number, broken: readonly Link[]): number[] {
  return [...Array(nodes).keys()].filter(other => other === member || !broken.some(link => link.includes(member) && link.includes(other)))
}

function orders (items: number[]): number[][] {
  return items.length === 0 ? [[]] : items.flatMap(first => orders(items.filter(item => item !== first)).map(rest => [first, ...rest]))
}
