/**
 * Programs that tests start many times. Each is compiled once for all jobs of a run, into a script with a code cache.
 * That halves the CPU time of a start, and takes a few more megabytes of heap.
 */
import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync, transformSync } from 'esbuild'
import { root, sharedFolder } from '../folders.ts'
import { compilerFlags } from '../node-flags.ts'

const runner = new URL('run-script.js', import.meta.url).href
const IMPORT = /^import (?:[^;"]+ from )?"[^"]+";$/gm
const EXPORT = /^export \{([^}]*)\};$/m
/** Leaves out methods of that name. */
const DYNAMIC_IMPORT = /(?<![\w#.$])import\(/g

/** Like `bundle()`, but the programs share no modules. Gives their folder, into which nobody may write. */
export function programs (entryPoints: Record<string, string>): string {
  const hash = createHash('sha256').update(JSON.stringify([entryPoints, process.version])).digest('hex').slice(0, 12)
  return sharedFolder(hash, (draft) => {
    for (const [name, file] of Object.entries(entryPoints)) writeProgram(file, draft, name)
  })
}

/** Writes the module `name`.js, which does and exports the same as the source `file`. */
export function writeProgram (file: string, folder: string, name: string): void {
  const { outputFiles: [output] } = buildSync({
    absWorkingDir: root,
    entryPoints: [file],
    write: false,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    define: { 'import.meta': '__meta' }
  })
  const code = (output?.text ?? '').replace(/^#!.*/, '')
  const exported = (EXPORT.exec(code)?.[1]?.match(/[\w$]+(?: as [\w$]+)?/g) ?? []).map((item) => item.split(' as '))
  // An async function, for the `await` at the top level.
  const main = `${(code.match(IMPORT) ?? []).join('\n')}
    export default async function (__meta, __import) {
      ${code.replace(IMPORT, '').replace(EXPORT, '').replace(DYNAMIC_IMPORT, '__import(')}
      return [${exported.map(([local]) => local).join()}]
    }`
  // The extension makes a default import that of Node.js: all of `module.exports`.
  const script = transformSync(main, { format: 'cjs', sourcefile: `${name}.mjs` }).code
  // Strings are escaped, so this concerns comments and regular expressions. V8 reads one byte for each character faster.
  const ascii = script.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)

  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, `${name}.js.script`), `(function (module, require) { 'use strict'; ${ascii}\n})`)
  writeFileSync(join(folder, `${name}.js`), [
    `import { runScript } from ${JSON.stringify(runner)}`,
    `export const [${exported.map((names) => names.at(-1)).join()}] =`,
    `  await runScript(import.meta, (name) => import(name), ${JSON.stringify(compilerFlags())})`
  ].join('\n'))
}
