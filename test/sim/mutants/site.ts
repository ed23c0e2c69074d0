import type { Mutant } from './index.ts'

export const siteMutants: readonly Mutant[] = [
  {
    name: 'site: an eventual replicator ignores the option merge',
    file: 'lib/add-ons/eventual/options.ts',
    find: '{ site, merge, peers,',
    replace: '{ site, peers,',
    test: 'test/unit/add-ons/eventual/merge.test.ts'
  },
  {
    name: 'site: a delta is deleted before its replacement is verified',
    file: 'lib/add-ons/exchange/folder/cleaner.ts',
    find: 'this.#replacementOf(entry.delta)?.isVerified === true',
    replace: 'this.#replacementOf(entry.delta) !== null',
    test: 'test/unit/add-ons/exchange/folder-cleaner.test.ts'
  },
  {
    name: 'site: the count of unsent writes is lowered by those that only the other site has',
    file: 'lib/add-ons/exchange/model/vector.ts',
    find: 'Math.max(0, counter - (b.get(writer) ?? 0))',
    replace: 'counter - (b.get(writer) ?? 0)',
    test: 'test/unit/add-ons/exchange/vector.test.ts'
  },
  {
    name: 'site: a new delta is taken for the rest of an interrupted one',
    file: 'lib/add-ons/exchange/stream/receiver.ts',
    find: 'if (!isContinuation) request.remainder = null',
    replace: '',
    test: 'test/unit/add-ons/exchange/stream-remainder.test.ts'
  }
]
