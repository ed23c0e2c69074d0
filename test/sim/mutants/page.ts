import type { Mutant } from './index.ts'

export const pageMutants: readonly Mutant[] = [
  {
    name: 'page: a page steals the lock of a holder that answers its pings',
    file: 'lib/base/page/web-lock.ts',
    find: 'if (!isPing) pings = 0',
    replace: 'if (!isPing) return',
    test: 'test/unit/base/page/web-lock.test.ts'
  },
  {
    name: "page: a browser's stream with a blocked write is never destroyed",
    file: 'lib/browser/duplex.ts',
    find: 'predestroy () { void destroyOnce(this) },',
    replace: '',
    test: 'test/unit/browser/blocked-write.test.ts'
  }
]
