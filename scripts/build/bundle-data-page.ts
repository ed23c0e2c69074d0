// Puts the script and the style of the monitor's data page into `dist` as constants.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadAssets } from '../../lib/add-ons/data-page/assets.ts'

const folder = join(process.argv[2] ?? 'dist', 'lib/add-ons/data-page')
writeFileSync(join(folder, 'assets.js'), `export async function loadAssets () {\n  return ${JSON.stringify(await loadAssets())}\n}\n`)
// The compiler has checked the types of the page's code, but its output is not used.
rmSync(join(folder, 'client'), { recursive: true })
