/** The files that `scripts/build/bundle-preload.js` writes beside this one, or beside a bundle that contains it. */
import { fileURLToPath } from 'node:url'

export function bundlePath (name: 'preload' | 'guard' | 'forward'): string {
  return fileURLToPath(new URL(`${name}.cjs`, import.meta.url))
}
