import { spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { buildSync } from 'esbuild'
import test from 'tape'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000

test('the commands tell a missing classic-level from one whose native part cannot load', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const outfile = join(folder, 'load.mjs')
  buildSync({ entryPoints: ['lib/tools/command/load-classic-level.ts'], outfile, format: 'esm' })
  const program = `
    import { loadClassicLevel } from './load.mjs'
    console.log(await loadClassicLevel().then(({ name }) => name, ({ message }) => message))`
  const load = (env = {}): string =>
    spawnSync(process.execPath, ['--input-type=module', '--eval', program], { cwd: folder, env, encoding: 'utf8' }).stdout

  t.equal(load(), 'This needs classic-level: npm install classic-level\n')
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'), 'junction')
  t.equal(load(), 'ClassicLevel\n')

  // classic-level looks for its native part in this folder.
  const elsewhere = { CLASSIC_LEVEL_PREBUILD: folder }
  t.match(load(elsewhere), /^classic-level is installed, but its native part cannot load \(No native build .*npm rebuild classic-level\n$/)
  mkdirSync(join(folder, 'build/Release'), { recursive: true })
  writeFileSync(join(folder, 'build/Release/other-system.node'), 'not a library')
  t.match(load(elsewhere), /^classic-level is installed, but its native part cannot load \(.*other-system\.node.*npm rebuild classic-level\n$/)
})
