import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import type { Test } from 'tape'
import { tempDirectory } from '../support/toolkit.ts'

const timeout = 120_000

/** Logs its command and the number of manifests that its flags select, and records their packages as installed. */
const fakeNpm = `import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
  const args = process.argv.slice(2)
  const count = args.includes('--workspaces=false') ? 1 : args.some(arg => arg.startsWith('--workspace=')) ? 2 : 3
  const names = ['.', 'scripts/dependencies/quick', 'scripts/dependencies/full'].slice(0, count)
    .flatMap(folder => Object.keys(JSON.parse(readFileSync(folder + '/package.json')).devDependencies))
  const packages = Object.fromEntries(names.map(name => ['node_modules/' + name, {}]))
  appendFileSync('calls', args[0] + ' ' + count + '\\n')
  mkdirSync('node_modules', { recursive: true })
  writeFileSync('node_modules/.package-lock.json', JSON.stringify({ packages }))`

async function freshClone (t: Test) {
  const cwd = await tempDirectory(t)
  mkdirSync(join(cwd, '.tmp'))
  for (const path of ['scripts/install.js', 'scripts/dependencies', 'package.json', 'package-lock.json']) {
    cpSync(path, join(cwd, path), { recursive: true })
  }
  const env = { ...process.env, npm_execpath: join(cwd, 'npm-cli.js') }
  writeFileSync(env.npm_execpath, fakeNpm)
  const node = (...args: string[]) => promisify(execFile)(process.execPath, args, { cwd, env, timeout: timeout / 2 })
  const calls = (): string[] => readFileSync(join(cwd, 'calls'), 'utf8').trim().split('\n')
  return { cwd, node, calls, install: (set: string) => node('scripts/install.js', set) }
}

test('a larger set of packages is added, and only a new lock file replaces them', { timeout }, async (t) => {
  const { cwd, install, calls } = await freshClone(t)
  for (const set of ['demo', 'quick', 'demo', 'full', 'quick']) await install(set)
  t.same(calls(), ['ci 1', 'install 2', 'install 3'])
  utimesSync(join(cwd, 'node_modules/.package-lock.json'), 1, 1)
  await install('quick')
  t.same(calls().slice(3), ['ci 2'])
})

test('an interrupted installation keeps nobody waiting, and is repeated from scratch', { timeout }, async (t) => {
  const { cwd, node, install, calls } = await freshClone(t)
  await install('demo')
  const program = "require('fs').writeFileSync('.tmp/installing', String(process.pid)); import('./scripts/install.js')"
  const { stderr } = await node('--input-type=commonjs', '--eval', program)
  t.equal(stderr, 'installing the dependencies with npm ci\n', 'its process had the same number')
  t.same(calls(), ['ci 1', 'ci 3'])
  t.notOk(existsSync(join(cwd, '.tmp', 'installing')))
})
