/** Makes each kind of merge fail once. Its calls must succeed alone, and the error must reach the test. */
import test from 'tape'
import { ReadCache } from '../../../lib/add-ons/client/read-cache.ts'
import { Rights } from '../../../lib/add-ons/serve/rights.ts'
import { TableStorage } from '../../../lib/add-ons/table/storage.ts'
import { codes, ReplicatorError } from '../../../lib/base/errors.ts'
import { TransactedKeys } from '../../../lib/database/transacted-keys.ts'
import type { Operation } from '../../../lib/wire/operations.ts'
import { takeHiddenErrors } from '../../support/hidden-errors.ts'
import { calls } from './calls.ts'
import type { Step } from './modes.ts'
import { modes } from './modes.ts'
import { currentCode, Scene } from './scene.ts'

const planted = new ReplicatorError(codes.unauthorized, 'planted', { outcome: 'aborted' })
const fail = (): never => { throw planted }

/** Replaces the first call of a method for which `applies` holds. */
type Fault = [prototype: any, method: string, replacement: () => unknown, applies?: (first: any) => boolean]

const refusal: Fault = [Rights.prototype, 'admit', fail, ({ key }: Operation) => Buffer.from(key).includes('last')]

const merges: Record<string, [mode: keyof typeof modes, call: string, fault: Fault, ids?: string[]]> = {
  'plain writes': ['outside', 'db.put', refusal],
  'a chain': ['contended', 'db.put', refusal],
  'a prefetch': ['contended', 'db.put', [ReadCache.prototype, 'prefetch', () => [Promise.reject(planted)]]],
  "a table's commit": ['outside', 'rows.put ttlMs', refusal],
  "one of a table's writes": ['outside', 'rows.put ttlMs', [TableStorage.prototype, 'read', fail, tx => tx !== undefined]],
  "a store's calls": ['outside', 'limits.increment', refusal, ['last', 'last']],
  "a worker's commit": ['jobs', 'db.put', refusal],
  "the record of a job's reads": ['jobs', 'db.get', [TransactedKeys.prototype, 'ttls', fail]]
}

test('no fallback to lone calls hides the error of its merge', { timeout: 120_000 }, async t => await Scene.run(currentCode, 1, async scene => {
  await scene.open('client')
  for (const [name, [mode, callName, fault, ids = ['first', 'second', 'last']]] of Object.entries(merges)) {
    const [prototype, method, replacement, applies = () => true] = fault
    const original = prototype[method]
    prototype[method] = function (...args: unknown[]) {
      if (!applies(args[0])) return original.apply(this, args)
      prototype[method] = original
      return replacement()
    }
    const call = calls.find(call => call.name === callName)!
    const steps = ids.map((id): Step => ({ call, id, counter: name, place: 'client', keys: 0, state: 'absent', delay: 0 }))
    await modes[mode].concurrently(scene, [steps]).finally(() => { prototype[method] = original })
    t.deepEqual(steps.filter(({ result, failure }) => failure !== undefined || result === planted.code), [], `${name}: no call fails`)
    t.deepEqual(takeHiddenErrors().map(String), [String(planted)], `${name}: the error is reported`)
  }
}))
