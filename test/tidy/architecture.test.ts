import { readFileSync, statSync } from 'node:fs'
import test from 'tape'
import { listSources } from '../support/list-sources.ts'

/** A size may be off by this share, so that only a large change has to update the page. */
const TOLERANCE = 0.25

function linesIn (path: string): number {
  if (statSync(path).isDirectory()) return listSources(path).reduce((sum, name) => sum + linesIn(`${path}/${name}`), 0)
  return path.endsWith('.ts') ? readFileSync(path, 'utf8').split('\n').length - 1 : 0
}

test('spec/architecture.md has the size of each layer and add-on, and of the files that it lists', { timeout: 30_000 }, async (t) => {
  const listed = new Set<string>()
  for (const [, cell = '', size = ''] of readFileSync('spec/architecture.md', 'utf8').matchAll(/^\| (`[^|]+`) \| ([\d,]+) \|/gm)) {
    // The table of add-ons names them without their parent folder.
    const paths = cell.split(', ').map(name => name.slice(1, -1).replace(/^([\w-]+)\/$/, 'lib/add-ons/$1'))
    const lines = paths.reduce((sum, path) => sum + linesIn(path), 0)
    t.ok(Math.abs(Number(size.replace(',', '')) - lines) <= Math.max(20, TOLERANCE * lines), `${cell}: ${size} is about ${lines} lines`)
    for (const path of paths) listed.add(path)
  }
  const parts = ['lib', 'lib/add-ons'].flatMap(folder => listSources(folder).map(name => `${folder}/${name}`))
  t.deepEqual(parts.filter(path => statSync(path).isDirectory() && !listed.has(path)), [], 'no folder lacks its size')
})
