/** `npm run reference` writes the generated regions of `docs/reference`. */
import { readFileSync, writeFileSync } from 'node:fs'
import { currentPages } from './pages.ts'

for (const [path, text] of await currentPages()) {
  if (text === readFileSync(path, 'utf8')) continue
  writeFileSync(path, text)
  console.log(`Wrote ${path}`)
}
