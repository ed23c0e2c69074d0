/** The calls of the scenario `client-sizes`. They overwrite a few keys, so that compactions stay short. */
import type { AnyLevel } from '../../../lib/base/any-level.ts'
import { numberedKey, valueOf } from './entries.ts'
import type { Rate } from './remote.ts'
import { measureRate } from './remote.ts'

export type SizedCall = 'get' | 'put of 100 B' | 'put of 1 kB' | 'batch of 200 kB' | 'put of 1 MB'

export interface SizedMethods {
  sizedRate (call: SizedCall, callers: number, ms: number): Promise<Rate>
}

const keys = Array.from({ length: 200 }, (_, i) => numberedKey(i))
const someKey = (): string => keys[Math.floor(Math.random() * keys.length)]!

export function sizedMethods (db: AnyLevel): SizedMethods {
  const putAll = (bytes: number): Promise<void> => db.batch(keys.map(key => ({ type: 'put', key, value: valueOf(bytes) })))
  const calls: Record<SizedCall, () => Promise<void>> = {
    async get () {
      if (await db.get(someKey()) === undefined) throw new Error('a get has missed its key')
    },
    'put of 100 B': () => db.put(someKey(), valueOf(100)),
    'put of 1 kB': () => db.put(someKey(), valueOf(1000)),
    'batch of 200 kB': () => putAll(1000),
    'put of 1 MB': () => db.put('large', valueOf(1e6))
  }
  return {
    async sizedRate (call, callers, ms) {
      if (call === 'get') await putAll(100)
      return await measureRate(calls[call], callers, ms)
    }
  }
}
