// Deletes the declarations in `dist` that no entry point imports, directly or indirectly. The compiler says which it reads.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { join } from 'node:path'

const { exports } = JSON.parse(readFileSync('package.json', 'utf8'))
const entries = Object.values(exports).flatMap(({ types }) => types ?? [])
const compiler = ['node_modules/@typescript/native/bin/tsc', '--ignoreConfig', '--listFilesOnly', '--module', 'nodenext']
const listed = execFileSync(process.execPath, [...compiler, ...entries], { encoding: 'utf8' })
const reachable = new Set(listed.split(/\r?\n/).filter(file => file.endsWith('.d.ts')).map(file => realpathSync(file)))

const unlisted = entries.filter(file => !reachable.has(realpathSync(file)))
if (unlisted.length > 0) throw new Error(`The compiler did not list ${unlisted.join(', ')}`)

for (const name of readdirSync('dist', { recursive: true })) {
  const file = join('dist', name)
  if (name.endsWith('.d.ts') && !reachable.has(realpathSync(file))) rmSync(file)
}
