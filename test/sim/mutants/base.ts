import type { Mutant } from './index.ts'

export const baseMutants: readonly Mutant[] = [
  {
    name: 'base: a caller that stops waiting adds a permit to the semaphore',
    file: 'lib/base/semaphore.ts',
    find: 'if (!this.#waiting.delete(onAcquired)) this.#free++',
    replace: 'this.#waiting.delete(onAcquired); this.#free++',
    test: 'test/unit/base/semaphore.test.ts'
  },
  {
    name: 'base: a duration counts only its last unit',
    file: 'lib/base/duration.ts',
    find: 'ms += Number(count)',
    replace: 'ms = Number(count)',
    test: 'test/unit/add-ons/archive/time.test.ts'
  },
  {
    name: 'base: a replicator is no instance of Replicator',
    file: 'lib/factory.ts',
    find: '{ value: DatabaseReplicator.prototype }',
    replace: '{ value: EventualReplicator.prototype }',
    test: 'test/unit/replicator/lifecycle.test.ts'
  },
  {
    name: 'config: a port that is given as text has no upper limit',
    file: 'lib/config/option-values.ts',
    find: ' && Number(port) <= 65535',
    replace: '',
    test: 'test/unit/replicator/typed-options.test.ts'
  }
]
