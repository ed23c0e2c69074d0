import type { Mutant } from './index.ts'

export const liveMutants: readonly Mutant[] = [
  {
    name: 'live: a live copy keeps the data of the previous user',
    file: 'lib/add-ons/live/client/leader.ts',
    find: 'stored?.owner === this.#state.owner',
    replace: 'stored != null',
    test: 'test/unit/add-ons/live/client.test.ts'
  },
  {
    name: 'live: a live copy keeps its data after a logout',
    file: 'lib/add-ons/live/client/leader.ts',
    find: 'await this.#reset()\n      throw failure',
    replace: 'throw failure',
    test: 'test/unit/add-ons/live/client.test.ts'
  },
  {
    name: 'live: sync() is answered by a request that began before it',
    file: 'lib/add-ons/live/client/leader.ts',
    find: 'asked.splice(0)',
    replace: '[...this.#pendingSyncs]',
    test: 'test/unit/add-ons/live/client.test.ts'
  },
  {
    name: 'live: a live copy gives up on a 404 after a reload',
    file: 'lib/add-ons/live/client/leader.ts',
    find: "this.#hasWorked = this.#state.position !== ''",
    replace: '',
    test: 'test/unit/add-ons/live/client.test.ts'
  }
]
