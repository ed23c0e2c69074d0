/** Makes this process a page, with IndexedDB, Web Locks and the events of the back/forward cache. */
import 'fake-indexeddb/auto'
import { setImmediate as nextTurn } from 'node:timers/promises'

const window = new EventTarget()
const queues = new Map<string, Promise<unknown>>()

/** Exclusive locks only, which are granted in the order of their requests. */
const locks = {
  query: async () => ({ held: [] }),
  request: (name: string, { signal }: LockOptions, fn: () => unknown) => new Promise((resolve, reject) => {
    const withdraw = () => { reject(signal?.reason) }
    signal?.addEventListener('abort', withdraw)
    queues.set(name, Promise.resolve(queues.get(name)).then(async () => {
      await nextTurn()
      signal?.removeEventListener('abort', withdraw)
      signal?.throwIfAborted()
      return await fn()
    }).then(resolve, reject))
  })
}

/** Returns a function that undoes it. The library adds its listeners once, so all calls share them. */
export function becomePage (): () => void {
  const globals = {
    document: window, isSecureContext: true, navigator: { locks }, addEventListener: window.addEventListener.bind(window)
  }
  const before = Object.keys(globals).map(name => [name, Object.getOwnPropertyDescriptor(globalThis, name)] as const)
  for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value, configurable: true })
  return () => {
    for (const [name, descriptor] of before) {
      if (descriptor === undefined) Reflect.deleteProperty(globalThis, name)
      else Object.defineProperty(globalThis, name, descriptor)
    }
  }
}

export function hidePage (): void { window.dispatchEvent(Object.assign(new Event('pagehide'), { persisted: true })) }

export function showPage (): void { window.dispatchEvent(new Event('pageshow')) }

export async function turns (count: number): Promise<void> {
  for (let i = 0; i < count; i++) await nextTurn()
}
