import type { Mutant } from './index.ts'

const test = 'test/sim/slow-lines.test.ts'

/** What makes a slow line look dead, or a long one slow. */
export const lineMutants: readonly Mutant[] = [
  {
    name: 'slow line: data are sent faster than the line carries them',
    file: 'lib/net/links/send-window.ts',
    find: ': this.#sent - this.#confirmed < this.#bytes',
    replace: ': true',
    test
  },
  {
    name: 'slow line: an answer that is arriving counts as late',
    file: 'lib/core/catch-up/response-timeout.ts',
    find: 'now - this.#heardAt > this.ms',
    replace: 'now - this.#askedAt > this.ms',
    test
  }
]
