import type { AnyLevel } from '../../../base/any-level.ts'
import { abortable, onAbort } from '../../../base/wait.ts'
import { errorOf } from './error.ts'

/** The mirrors that share a database: one at a time writes, and they can tell each other things. */
export interface Tabs<Message> {
  /**
   * Runs `fn` when those that asked before have finished. Rejects if `signal` aborts before that. `fn` must not write
   * once `held` has aborted: with `signal`, or because the tab was frozen. If it rejects after a freeze, it runs again.
   */
  lead<Result> (fn: (held: AbortSignal) => Promise<Result>, signal?: AbortSignal): Promise<Result>
  /** To all others. */
  post (message: Message): void
  close (): void
}

interface Local {
  readonly listeners: Set<(message: any) => void>
  last: Promise<unknown>
}

const locals = new WeakMap<object, Map<string, Local>>()

/** Aborts at the next freeze of this page. */
let running: AbortController | undefined
/** Pending while the page is frozen. */
let resumed: Promise<unknown> | undefined

function onFreeze (): void {
  const ended = running
  resumed = new Promise(resolve => { document.addEventListener('resume', resolve, { once: true }) })
  running = undefined
  ended?.abort()
}

/** A Web Lock that a frozen page neither holds nor waits for. */
async function withLock<Result> (
  name: string, fn: (held: AbortSignal) => Promise<Result>, signal?: AbortSignal
): Promise<Result> {
  for (;;) {
    await resumed
    const [frozen, held] = [(running ??= new AbortController()).signal, new AbortController()]
    const unlisten = [signal, frozen].map(each => each && onAbort(each, () => { held.abort(each.reason) }))
    let result: Promise<Result> | undefined
    try {
      return await navigator.locks.request(name, { signal: held.signal }, () => {
        result = fn(held.signal)
        return abortable(result, frozen)
      })
    } catch (error) {
      if (!frozen.aborted) throw error
      // It may have made its write just before the freeze.
      const [outcome] = await Promise.allSettled(result ? [result] : [])
      if (outcome?.status === 'fulfilled') return outcome.value
    } finally {
      for (const each of unlisten) each?.()
    }
  }
}

/** All tabs and workers of a site share IndexedDB. Any other database is shared within this program only. */
export function tabsOf<Message> (db: AnyLevel, onMessage: (message: Message) => void): Tabs<Message> {
  const { prefix = '', db: parent } = db as { prefix?: string, db?: object }
  const root = (prefix === '' ? db : parent) as Record<string, string>
  if (root.type === 'browser-level' && 'isSecureContext' in globalThis) {
    if (navigator.locks === undefined) {
      throw errorOf('LEVEL_NOT_SUPPORTED', 'A copy in IndexedDB needs Web Locks: use HTTPS, or memory-level')
    }
    const name = `quorum-level/live ${root.namePrefix}${root.location}${prefix}`
    globalThis.document?.addEventListener('freeze', onFreeze)
    const channel = new BroadcastChannel(name)
    channel.onmessage = ({ data }) => { onMessage(data) }
    return {
      lead: (fn, signal) => withLock(name, fn, signal),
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
        return fn(signal ?? new AbortController().signal)
      }).then(resolve, reject)
    }),
    post (message) {
      for (const listener of local.listeners) if (listener !== onMessage) queueMicrotask(() => { listener(message) })
    },
    close: () => { local.listeners.delete(onMessage) }
  }
}
