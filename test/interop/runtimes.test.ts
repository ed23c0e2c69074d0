/** The compiled package on the other runtimes that docs/support.md names. */
import { execFile, execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { builtPackage } from '../support/built-package.ts'
import { installOnce } from '../support/recipes.ts'
import { authority } from './certificate.ts'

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

  for (const [name, program] of Object.entries({ 'Node.js 26': process.execPath, ...programs })) {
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

test('on Bun, a monitor that requires TLS answers only probes in plain text', { timeout }, async (t) => {
  const bun = execFileSync(process.execPath, ['scripts/programs/install-runtimes.js', 'Bun 1.5'], { encoding: 'utf8' }).trim()
  const project = makeProject()
  t.teardown(() => { rmSync(project, { recursive: true }) })
  writeFileSync(join(project, 'try.mjs'), `
    import { once } from 'node:events'
    import { MemoryLevel } from 'memory-level'
    import { Replicator } from 'quorum-level'
    import { monitor, monitorServer } from 'quorum-level/monitor'
    const node = Replicator(new MemoryLevel(), { tls: ${JSON.stringify(authority().issue('node', { names: ['127.0.0.1'] }))} })
    const server = monitorServer(node, monitor(node)).listen(0, '127.0.0.1')
    await Promise.all([once(server, 'listening'), node.ready()])
    for (const path of ['livez', 'metrics', 'status.json']) {
      const url = 'http://127.0.0.1:' + server.address().port + '/' + path
      console.log(path + ' ' + (await fetch(url, { keepalive: false })).status)
    }
    process.exit()`)
  const env = { ...process.env, DO_NOT_TRACK: '1' }
  const { stdout } = await promisify(execFile)(bun, ['--no-install', 'try.mjs'], { cwd: project, env, timeout: 120_000 })
  t.equal(stdout, 'livez 200\nmetrics 400\nstatus.json 400\n')
})

test('nodes and clients work in Vitest with jsdom', { timeout }, async (t) => {
  const vitest = join(await installOnce('vitest-3', ['vitest@3.2.4', 'jsdom@26.1.0']), 'node_modules/vitest/vitest.mjs')
  const project = makeProject()
  t.teardown(() => { rmSync(project, { recursive: true }) })
  copyFileSync('test/fixtures/jsdom.spec.js', join(project, 'jsdom.spec.js'))
  const args = [vitest, 'run', '--globals', '--environment=jsdom', '--no-color']
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: project, timeout: 200_000 })
  t.match(stdout, /Tests +1 passed/)
})
