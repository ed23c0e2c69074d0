import { readFileSync } from 'node:fs'
import test from 'tape'
import ts from 'typescript'
import { at, listFiles, readSource, walk } from './source.ts'

const timeout = 30_000

test('no file write relies on the option flush, which Deno ignores', { timeout }, async t => {
  const found: string[] = []
  let calls = 0
  for (const path of [...listFiles('lib'), ...listFiles('bin')].filter(path => path.endsWith('.ts'))) {
    if (!/writeFile|appendFile|createWriteStream/.test(readFileSync(path, 'utf8'))) continue
    const source = readSource(path)
    walk(source.tree, node => {
      if (!ts.isCallExpression(node)) return
      if (!/\b(writeFile|appendFile|createWriteStream)(Sync)?$/.test(node.expression.getText())) return
      calls++
      if (node.arguments.some(argument => /\bflush\b/.test(argument.getText()))) found.push(at(source, node))
    })
  }
  t.ok(calls > 0, 'there are writes')
  t.deepEqual(found, [], 'use writeSynced() of lib/files/disk.ts')
})

test("no file handle is used in a way that fails under Yarn's Plug'n'Play", { timeout }, async t => {
  const methods = /^(sync|datasync|readv|utimes|readLines|readableWebStream|createReadStream|createWriteStream)$/
  const found: string[] = []
  for (const path of [...listFiles('lib'), ...listFiles('bin')].filter(path => path.endsWith('.ts'))) {
    // This has no types, so in a file that uses `node:fs`, it takes any object but that module for a handle.
    if (!readFileSync(path, 'utf8').includes("'node:fs")) continue
    walk(readSource(path).tree, node => {
      if (!ts.isPropertyAccessExpression(node) || !methods.test(node.name.text)) return
      if (!/^fs(\.promises)?$/.test(node.expression.getText())) found.push(`${path}: ${node.getText()}`)
    })
  }
  t.deepEqual(found, ['lib/files/disk.ts: handle.sync'], 'use the functions of lib/files/disk.ts')
})
