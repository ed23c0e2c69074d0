import type { Mutant } from './index.ts'

const test = 'test/unit/paths/database.test.ts'

/** Bugs in one path of a call, which the comparison of paths has to find. */
export const pathMutants: readonly Mutant[] = [
  {
    name: 'paths: an eventual node sends no deletions',
    file: 'lib/add-ons/exchange/local.ts',
    find: 'else write(draft, slot, put, Math.max(1, time))',
    replace: 'else if (put !== null) write(draft, slot, put, Math.max(1, time))',
    test,
    failure: 'eventual'
  },
  {
    name: 'paths: clear() of an observer ignores reverse',
    file: 'lib/database/range-reads.ts',
    find: 'const { reverse, limit, snapshot } = options',
    replace: 'if (this.#gate.isObserver) options = { ...options, reverse: false }\n    const { reverse, limit, snapshot } = options',
    with: [{
      file: 'lib/replicator/runner.ts',
      find: 'intercept(db, this.gate, {',
      replace: "intercept(db, Object.assign(this.gate, { isObserver: settings.role === 'observer' }), {"
    }],
    test,
    failure: 'observer: clear({ limit: 1, reverse: true })'
  }
]
