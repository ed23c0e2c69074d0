// In a browser, `lib/browser/system-internals.ts` takes the place of this file.
import type { Directory } from '../store/files.ts'
import { NodeDirectory } from '../store/node-directory.ts'
import type { Restarter } from './life/restarter.ts'
import type { RestarterHost } from './life/shortage-restarter.ts'
import { ShortageRestarter } from './life/shortage-restarter.ts'
import { HeapBudget } from './transactions/heap-budget.ts'

/** The `Internals` that need an operating system, or V8. */
export interface SystemInternals {
  /** Where the log of this database can be, if not in itself. Null, and the default: nowhere. */
  readonly directory?: (
    path: string | null, onError: (error: Error) => void, onWarning: (message: string) => void
  ) => Directory | null
  /** Default: a shortage of the system is a failure like any other. */
  readonly restarter?: (host: RestarterHost) => Restarter
  /** One for each run of a transaction. Default: the heap is not watched. */
  readonly heapBudget?: () => HeapBudget
}

export const systemInternals: SystemInternals = {
  directory: (path, onError, onWarning) => path === null ? null : new NodeDirectory(path, onError, onWarning),
  restarter: host => new ShortageRestarter(host),
  heapBudget: () => new HeapBudget()
}
