/** `examples/one-process.js`, with the compiled package, on the other runtimes that docs/support.md names. */
import { execFile, execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { builtPackage } from '../support/built-package.ts'

const timeout = 600_000

/** Neither may look for packages, or for its own updates. */
const words: Record<string, string[]> = { Bun: ['--no-install'], Deno: ['run', '--allow-all', '--no-lock', '--cached-only'] }

/** Within the repository, so that the dependencies are found above it. */
function makeProject (): string {
  mkdirSync('.tmp', { recursive: true })
  const project = mkdtempSync(resolve('.tmp', 'runtimes-'))
  const installed = join(project, 'node_modules', 'quorum-level')
  cpSync(builtPackage(), join(installed, 'dist'), { recursive: true })
  copyFileSync('package.json', join(installed, 'package.json'))
  writeFileSync(join(project, 'package.json'), JSON.stringify({ dependencies: { 'memory-level': '*', 'quorum-level': '*' } }))
  return project
}

test('three nodes in one process work on each runtime', { timeout }, async (t) => {
  const code = readFileSync('examples/one-process.js', 'utf8')
  const output = 'c reads: written on a\na is gone, c reads: written on b\n'
  t.ok(code.includes('3001, 3002, 3003'), 'it has the ports that this test replaces')
  const programs = JSON.parse(execFileSync(process.execPath, ['scripts/programs/install-runtimes.js'], { encoding: 'utf8' })) as Record<string, string | null>
  const project = makeProject()
  t.teardown(() => { rmSync(project, { recursive: true }) })
  const env = { ...process.env, DENO_DIR: join(project, 'deno'), DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' }

  for (const [name, program] of Object.entries(programs)) {
    t.ok(readFileSync('docs/support.md', 'utf8').includes(name), `the manual names ${name}`)
    if (program === null) {
      t.fail(`${name} is missing: see test/README.md`)
      continue
    }
    const run = async (...args: string[]): Promise<string> => (await promisify(execFile)(program, args, { cwd: project, env, timeout: 120_000 })).stdout
    const [runtime = '', version = ''] = name.split(' ')
    t.equal(/\d[\d.]*/.exec(await run('--version'))?.[0].slice(0, version.length + 1), `${version}.`, `it is ${name}`)
    writeFileSync(join(project, 'try.mjs'), code.replace('3001, 3002, 3003', (await freePorts(3)).join(', ')))
    t.equal(await run(...words[runtime] ?? [], 'try.mjs'), output, name)
  }
})
