import type { Mutant } from './index.ts'

const test = 'test/unit/add-ons/adapters/order.test.ts'

export const adapterMutants: readonly Mutant[] = [
  {
    name: 'adapters: the application may hold all slots of a client',
    file: 'lib/add-ons/client/slots.ts',
    find: 'SHARED_SLOTS - 1',
    replace: 'SHARED_SLOTS',
    test: 'test/sim/adapter-slots.test.ts'
  },
  {
    name: 'adapters: after an outage, the reads of an observer never follow its writes again',
    file: 'lib/add-ons/adapters/availability.ts',
    find: 'position === this.#stalled.position && ',
    replace: '',
    test: 'test/sim/observer-outages.test.ts'
  },
  {
    name: "a store's call does not wait for an earlier call on all keys",
    file: 'lib/add-ons/adapters/key-order.ts',
    find: 'if (overlaps(scope, prefix)) tasks.push(turn)',
    replace: 'continue',
    test
  },
  {
    name: "a store's call gets a second timeout after its wait",
    file: 'lib/add-ons/adapters/store-call.ts',
    find: 'DEADLINE_SHARE * this.#settings.timeoutMs',
    replace: 'Infinity',
    test,
    failure: 'no call is late'
  },
  {
    name: "a store's refused call fails the others of its batch",
    file: 'lib/add-ons/adapters/batch.ts',
    find: 'entries.length > 1 && isRefusal(error)',
    replace: 'false',
    test
  }
]
