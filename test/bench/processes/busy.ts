/** Keeps a core busy, and still notices when its parent is gone. */
import { serve } from './serve.ts'

function spin (): void {
  const until = performance.now() + 50
  while (performance.now() < until);
  setImmediate(spin)
}

serve({})
spin()
