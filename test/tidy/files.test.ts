import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import test from 'tape'
import { listSources } from '../support/list-sources.ts'
import { temporaryFolder } from '../support/folders.ts'
import { listFiles } from './source.ts'

const timeout = 30_000
const columnsMax = 120

const text = /\.(ts|js|json|md|yml|txt|ndjson)$|^\.ci\/|^(LICENSE|\.npmrc|\.gitignore)$/
// The name of the marker, spelt so that this file does not contain it.
const marker = ['TO', 'DO'].join('')

test('no file has markers, tabs or spaces at the end of a line', { timeout }, async (t) => {
  const paths = listFiles('.').filter((path) => text.test(path) && path !== 'package-lock.json')
  t.ok(paths.length > 0, 'there are files')

  for (const path of paths) {
    const content = readFileSync(path, 'utf8')
    for (const [index, line] of content.split('\n').entries()) {
      const where = `${path}:${index + 1}`
      if (line.includes(marker)) t.fail(`${where} has a marker of unfinished work`)
      if (line.includes('\t')) t.fail(`${where} has a tab`)
      if (/\s$/.test(line)) t.fail(`${where} has a space at its end`)
    }
    if (content !== '' && !content.endsWith('\n')) t.fail(`${path} does not end with a new line`)
  }
})

test('the files of editors are not taken for sources', { timeout }, async (t) => {
  const folder = temporaryFolder('stray-')
  mkdirSync(`${folder}/.vscode`)
  const own = ['.npmrc', 'a.ts']
  const stray = ['.vscode/settings.json', '.#a.ts', '#a.ts#', '._a.ts', '.a.ts.swp', 'a.ts~', 'a.ts.orig', '.DS_Store']
  for (const name of [...own, ...stray]) writeFileSync(`${folder}/${name}`, '')
  t.same(listFiles(folder).map(path => basename(path)), own)
  t.same(listSources(folder, { recursive: true }).sort(), own)
})

test('no two classes of the library have the same name, but for the stand-ins for browsers', { timeout }, async (t) => {
  const names = listFiles('lib').filter(path => !path.startsWith('lib/browser/'))
    .flatMap(path => readFileSync(path, 'utf8').match(/(?<=^(export )?(abstract )?class )\w+/gm) ?? [])
  t.ok(names.length > 0, 'there are classes')
  t.deepEqual(names.filter((name, i) => names.indexOf(name) !== i), [])
})

test('no line of the library is too wide to be read', { timeout }, async (t) => {
  for (const path of listFiles('lib').filter(path => !path.endsWith('.md'))) {
    for (const [index, line] of readFileSync(path, 'utf8').split('\n').entries()) {
      if (line.length > columnsMax) t.fail(`${path}:${index + 1} has ${line.length} columns, more than ${columnsMax}`)
    }
  }
  t.pass()
})

test('names of source files are in kebab-case', { timeout }, async (t) => {
  const paths = listFiles('.').filter((path) => path.endsWith('.ts'))
  t.ok(paths.length > 0, 'there are files')

  for (const path of paths) {
    if (!/^[a-z0-9]+(-[a-z0-9]+)*(\.[a-z]+)?\.ts$/.test(basename(path))) t.fail(`${path} is not in kebab-case`)
  }
})

// With `"module": "commonjs"`, TypeScript 5 does not read `exports`.
test('types and typesVersions of package.json repeat its exports', { timeout }, async (t) => {
  const { exports, types, typesVersions } = JSON.parse(readFileSync('package.json', 'utf8'))
  const { '.': main, './package.json': _, ...others } = exports as Record<string, { types: string }>
  t.equal(types, main?.types)
  const paths = Object.entries(others).map(([subpath, { types }]) => [subpath.slice('./'.length), [types]])
  t.same(typesVersions, { '*': Object.fromEntries(paths) })
})

test('the lock file names no place to download from', { timeout }, async (t) => {
  t.notOk(/"resolved": "(?!scripts\/dependencies\/)/.test(readFileSync('package-lock.json', 'utf8')))
})

test('the packages of the workspaces are installed at the root, where the tests find them', { timeout }, async (t) => {
  const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'))
  t.same(Object.keys(packages).filter(path => /^scripts\/.*node_modules/.test(path)), [])
})
