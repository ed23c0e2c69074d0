/**
 * Maps database keys to queues, for tools that write raw bytes. A key's form only yields candidate prefixes: a sublevel
 * is a queue if the registry lists it.
 */
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { REGISTRY } from './storage.ts'

const FENCED = ['control', 'dead', 'done', 'due', 'index', 'running', 'waiting']
/** The sublevels of a queue, in the order of their keys. */
export const QUEUE_SUBLEVELS: readonly string[] =
  [...FENCED, ...FENCED.map(name => `${name}-end`), 'dead+earlier', 'dead+revived'].sort()

/** The prefixes of the queues that this key could belong to, from the outermost on. */
export function possibleQueuesOf (key: string): string[] {
  const prefixes: string[] = []
  let prefix = ''
  for (const name of sublevelNames(/^(?:![#-~]+!){2,64}/.exec(key)?.[0] ?? '')) {
    if (prefix !== '' && QUEUE_SUBLEVELS.includes(name)) prefixes.push(prefix)
    prefix += `!${name}!`
  }
  return prefixes
}

export function registryKeyOf (prefix: string): string {
  const start = prefix.lastIndexOf('!', prefix.length - 2)
  return prefix.slice(0, start) + REGISTRY + prefix.slice(start + 1, -1)
}

/** The reverse of `registryKeyOf()`; undefined for any other key. */
export function queueRegisteredBy (key: string): string | undefined {
  if (!key.includes(REGISTRY)) return undefined
  const [, root, name] = /^((?:![#-~]+!){0,63})!quorum-level\.queues!([#-~]+)$/.exec(key) ?? []
  return name === undefined ? undefined : `${root}!${name}!`
}
