// In a browser, `lib/browser/system-internals.ts` takes the place of this file.
import { NodeDirectory } from '../store/node-directory.ts'
import type { Internals } from './internals.ts'
import { ShortageRestarter } from './life/shortage-restarter.ts'
import { HeapBudget } from './transactions/heap-budget.ts'

/** The parts of `realInternals` that need an operating system, or V8. */
export const systemInternals: Pick<Internals, 'directory' | 'restarter' | 'heapBudget'> = {
  directory: (path, onError, onWarning) => path === null ? null : new NodeDirectory(path, onError, onWarning),
  restarter: host => new ShortageRestarter(host),
  heapBudget: () => new HeapBudget()
}
