import type { Mutant } from './index.ts'

export const wireMutants: readonly Mutant[] = [
  {
    name: 'wire: a frame of exactly the limit is refused',
    file: 'lib/wire/frame.ts',
    find: 'length > this.limit',
    replace: 'length >= this.limit',
    test: 'test/unit/wire/frame.test.ts'
  },
  {
    name: 'wire: a decoded read set forgets that it follows another transaction',
    file: 'lib/wire/read-set.ts',
    find: 'follows: kind === FOLLOWS',
    replace: 'follows: kind > FOLLOWS',
    test: 'test/unit/wire/messages.test.ts'
  },
  {
    name: 'wire: a put of an empty string is encoded without its value',
    file: 'lib/wire/operations.ts',
    find: 'if (value !== null) this.#writer',
    replace: 'if (value) this.#writer',
    test: 'test/unit/wire/operations.test.ts'
  }
]
