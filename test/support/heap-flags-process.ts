/** Sets a flag of V8, makes a heap budget collect garbage, and prints what a program sees before and after. */
import v8 from 'node:v8'
import vm from 'node:vm'
import { HeapBudget } from '../../lib/replicator/transactions/heap-budget.ts'

const observe = () => ({
  global: typeof globalThis.gc,
  inNewContext: vm.runInNewContext('typeof gc'),
  // A hash of the flags, on which code caches depend.
  flags: v8.cachedDataVersionTag()
})

if (process.argv[2] === '--expose-gc') v8.setFlagsFromString('--expose-gc')
const before = observe()
try {
  new HeapBudget().spend(1_000_000)
} catch (error) {
  console.log(JSON.stringify({ code: (error as { code: string }).code, before, after: observe() }))
}
