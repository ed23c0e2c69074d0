import { readFileSync } from 'node:fs'
import { dirname } from 'node:path/posix'
import test from 'tape'
import { readCatches } from '../sim/mutants/catches.ts'
import { mutants } from '../sim/mutants/index.ts'
import { listFiles } from './source.ts'

const timeout = 30_000

// A plain run of CI plants none of them.
test('each planted bug still has a place in the source', { timeout }, async (t) => {
  t.ok(mutants.length > 0, 'there are bugs')
  t.equal(new Set(mutants.map(({ name }) => name)).size, mutants.length, 'each has a name of its own')
  for (const { name, with: others = [], ...edit } of mutants) {
    for (const { file, find } of [edit, ...others]) {
      const places = readFileSync(file, 'utf8').split(find).length - 1
      if (places !== 1) t.fail(`${name}: ${places} places in ${file} for ${find}`)
    }
  }
})

test('each folder of lib has a planted bug', { timeout }, async (t) => {
  const folders = [...new Set(listFiles('lib').map(dirname))]
  t.same(folders.filter(folder => !mutants.some(({ file }) => file.startsWith(`${folder}/`))), [])
})

test('each planted bug has a recorded catch', { timeout }, async (t) => {
  const catches = readCatches()
  t.same(mutants.map(({ name }) => name).filter(name => !(name in catches)), [], 'npm run mutants -- --save NAME records one')
})

const stripComments = (text: string) => text.replace(/\/\*[^]*?\*\/|\/\/ .*/g, '')
const namesIn = (file: string) => stripComments(readFileSync(file, 'utf8')).match(/#?\w+/g) ?? []

// A bug that uses a renamed member or function would throw, and so be caught for the wrong reason.
test('planted bugs use only members and functions that exist', { timeout }, async (t) => {
  const members = new Set(listFiles('lib').flatMap(namesIn))
  const unknown = mutants.flatMap(({ name, with: others = [], ...edit }) => {
    const edits = [edit, ...others]
    const declared = new Set(edits.flatMap(({ replace }) => replace.match(/#?\w+(?= \(| =>? |\??: )/g) ?? []))
    return edits.flatMap(({ file, replace }) => {
      const [code, local] = [stripComments(replace), new Set(namesIn(file))]
      return [
        ...code.match(/(?<=\.)[a-z]\w*/gi)?.filter(member => !members.has(member)) ?? [],
        ...code.match(/#\w+|(?<![.\w])\w+(?=\()/g)?.filter(used => !local.has(used) && !(used in globalThis)) ?? []
      ].filter(used => !declared.has(used)).map(used => `${name}: ${used}`)
    })
  })
  t.deepEqual(unknown, [])
})
