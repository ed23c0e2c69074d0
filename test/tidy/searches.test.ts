import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import test from 'tape'
import ts from 'typescript'
import { searches } from '../../scripts/test/searches.ts'
import { nameOf } from '../../scripts/test/tiers.ts'
import { parseSeeds } from '../support/seeds.ts'
import { at, listFiles, readSource, walk } from './source.ts'

const timeout = 30_000
const TAKES_SEEDS = /\b(searchSeeds|seedsOr|oneSeed|chosenSeeds)\b/

const texts = new Map(listFiles('test')
  .filter(path => path.endsWith('.ts') && !/^test\/(tidy\/|support\/(seeds|tier)\.ts)/.test(path))
  .map(path => [path, readFileSync(path, 'utf8')]))
const matching = (pattern: RegExp): string[] => [...texts].filter(([, text]) => pattern.test(text)).map(([path]) => path)

test('npm run search knows each file that takes seeds, itself or through a helper', { timeout }, async (t) => {
  const takers = matching(TAKES_SEEDS)
  const seeded = [...texts].filter(([path, text]) => {
    const imports = [...text.matchAll(/ from '(\..*)'/g)].map(([, name = '']) => join(dirname(path), name))
    return path.endsWith('.test.ts') && [path, ...imports].some(each => takers.includes(each))
  }).map(([path]) => nameOf(path))
  t.same(seeded.filter(name => !(name in searches)), [], 'missing in scripts/test/searches.ts')
  t.same(Object.keys(searches).filter(name => !seeded.includes(name)), [], 'listed, but without seeds')
})

test('npm run search knows the title of each seeded test', { timeout }, async (t) => {
  for (const [name, parts] of Object.entries(searches).filter(([, parts]) => !parts.includes(''))) {
    const source = readSource(`test/${name}.test.ts`)
    const titles: string[] = []
    walk(source.tree, (node) => {
      if (!ts.isCallExpression(node) || !['test', 'tape'].includes(node.expression.getText())) return
      const title = node.arguments[0]?.getText() ?? ''
      titles.push(title)
      if (TAKES_SEEDS.test(node.getText()) && !parts.some(part => title.includes(part))) t.fail(`${at(source, node)} is not listed`)
    })
    t.same(parts.filter(part => !titles.some(title => title.includes(part))), [], `${name} has the listed titles`)
  }
})

test('no search has its own way to choose seeds', { timeout }, async (t) => {
  t.same(matching(/process\.env\W+\w*SEED|SEED.*\} = process\.env/), [])
  // That file compares the outcomes of all its seeds together with a list, so one seed shows nothing.
  t.same(matching(/for \(let seed = \w+; seed <[^;&]*;/), ['test/sim/files.test.ts'], 'a loop over seeds uses seedsOr()')
})

test('SEEDS is a list of seeds and ranges', { timeout }, async (t) => {
  t.same(['7', '0-2', '3,9-10'].map(parseSeeds), [[7], [0, 1, 2], [3, 9, 10]])
  for (const text of ['', 'x', '3-1', '1-', '-1', '1.5', '1,', '1-2-3']) t.throws(() => parseSeeds(text), /SEEDS must be/, `"${text}"`)
})
