/**
 * Divides a queue's entries into parts that are each written atomically. The queue's invariants hold after every part,
 * even if producers use it meanwhile.
 */
import type { Operation } from '../../wire/operations.ts'
import { parseObject } from '../queue/storage.ts'

export type Put = Extract<Operation, { type: 'put' }>

export interface Part {
  readonly puts: Put[]
  /** The first job of this job's group. It must still be stored, or nothing would advance the group. */
  after?: Put | undefined
}

interface JobPart extends Part {
  group?: string
}

/** `entries` must be sorted, and keyed without the queue's prefix. */
export function partsOf (entries: ReadonlyMap<string, Put>): Part[] {
  const rest = new Map(entries)
  const byId = new Map<string, JobPart>()
  const firsts = new Map<string, Put>()
  const take = (part: Part, ...keys: string[]): void => {
    for (const key of keys) {
      const put = rest.get(key)
      if (put !== undefined && rest.delete(key)) part.puts.push(put)
    }
  }
  for (const [key, put] of entries) {
    const [, sublevel, place = ''] = /^!(due|running|waiting)!(.*)$/s.exec(key) ?? []
    if (sublevel === undefined) continue
    const { id, group, sequence } = parseObject(Buffer.from(put.value).toString()) ?? {}
    const name = typeof id === 'string' ? bytesOf(id) : place
    const part = byId.get(name) ?? { puts: [] }
    byId.set(name, part)
    take(part, key, `!index!${sublevel === 'due' ? 'due/' : sublevel}${place}`)
    take(part, `!index!id/${name}`, `!index!successor/${name}`, `!control!watch/${name}`)
    if (typeof group !== 'string' || sequence === undefined) continue
    part.group = group
    if (place.startsWith('/group/')) continue
    firsts.set(group, put)
    take(part, `!index!tail/${bytesOf(group)}`)
  }

  // Keep a group's parts adjacent, so that a small group usually fits into one write.
  const groups = new Map<string | undefined, Part[]>()
  for (const part of byId.values()) {
    const first = part.group === undefined ? undefined : firsts.get(part.group)
    const parts = groups.get(part.group) ?? []
    groups.set(part.group, parts)
    if (first !== undefined && part.puts.includes(first)) parts.unshift(part)
    else parts.push({ puts: part.puts, after: first })
  }
  // Restore the pause flag before the jobs, and leases last, so that none is revoked before its jobs exist.
  const singles = (areLeases: boolean): Part[] =>
    [...rest].filter(([key]) => key.startsWith('!control!lease') === areLeases).map(([, put]) => ({ puts: [put] }))
  return [...singles(false), ...[...groups.values()].flat(), ...singles(true)]
}

function bytesOf (text: string): string {
  return Buffer.from(text).toString('latin1')
}
