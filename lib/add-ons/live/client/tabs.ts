import type { AnyLevel } from '../../../base/any-level.ts'
import { errorOf } from './error.ts'

/** The mirrors that share a database: one at a time writes, and they can tell each other things. */
export interface Tabs<Message> {
  /** Runs `fn` when those that asked before have finished. Rejects if `signal` aborts before that. */
  lead<Result> (fn: () => Promise<Result>, signal?: AbortSignal): Promise<Result>
  /** To all others. */
  post (message: Message): void
  close (): void
}

interface Local {
  readonly listeners: Set<(message: any) => void>
  last: Promise<unknown>
}

const locals = new WeakMap<object, Map<string, Local>>()

/** All tabs and workers of a site share IndexedDB. Any other database is shared within this program only. */
export function tabsOf<Message> (db: AnyLevel, onMessage: (message: Message) => void): Tabs<Message> {
  const { prefix = '', db: parent } = db as { prefix?: string, db?: object }
  const root = (prefix === '' ? db : parent) as Record<string, string>
  if (root.type === 'browser-level' && 'isSecureContext' in globalThis) {
    const { locks } = navigator
    if (locks === undefined) {
      throw errorOf('LEVEL_NOT_SUPPORTED', 'A copy in IndexedDB needs Web Locks: use HTTPS, or memory-level')
    }
    const name = `quorum-level/live ${root.namePrefix}${root.location}${prefix}`
    const channel = new BroadcastChannel(name)
    channel.onmessage = ({ data }) => { onMessage(data) }
    return {
      lead: async (fn, signal) => await locks.request(name, signal ? { signal } : {}, fn),
      post: message => { channel.postMessage(message) },
      close: () => { channel.close() }
    }
  }
  const byPrefix = locals.get(root) ?? new Map<string, Local>()
  const local = byPrefix.get(prefix) ?? { listeners: new Set(), last: Promise.resolve() }
  locals.set(root, byPrefix.set(prefix, local))
  local.listeners.add(onMessage)
  return {
    lead: (fn, signal) => new Promise((resolve, reject) => {
      const giveUp = (): void => { reject(signal?.reason) }
      if (signal?.aborted) return giveUp()
      signal?.addEventListener('abort', giveUp)
      local.last = local.last.then(() => {
        signal?.removeEventListener('abort', giveUp)
        signal?.throwIfAborted()
        return fn()
      }).then(resolve, reject)
    }),
    post (message) {
      for (const listener of local.listeners) if (listener !== onMessage) queueMicrotask(() => { listener(message) })
    },
    close: () => { local.listeners.delete(onMessage) }
  }
}
