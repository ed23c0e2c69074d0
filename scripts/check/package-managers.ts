/**
 * Installs the packed package with Yarn and with pnpm, in their default layouts, and uses it there. Yarn's Plug'n'Play
 * replaces much of `node:fs`, so its syncs are compared with those of pnpm's project, which runs on plain Node.js.
 * Needs `dist`, the registry, and strace.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { run } from '../run.ts'

/** Runs the README's program on each port, until each node has printed the keys of all. */
const threeNodes = `
  import { spawn } from 'node:child_process'
  import { on } from 'node:events'

  const ports = process.argv.slice(2)
  const nodes = ports.map(port => spawn(process.execPath, ['node.mjs', port], { stdio: ['ignore', 'pipe', 'inherit'] }))
  process.on('exit', () => { for (const node of nodes) node.kill('SIGKILL') })
  await Promise.all(nodes.map(async node => {
    let printed = ''
    for await (const [text] of on(node.stdout, 'data', { signal: AbortSignal.timeout(120_000) })) {
      printed += text
      if (ports.every(port => printed.includes('hello from ' + port))) break
    }
  }))
  process.exit()
`

/** So many keys after the snapshot make the restore spill into files, and the TTL makes it leave a file of records. */
const backup = `
  import { ClassicLevel } from 'classic-level'
  import { Replicator } from 'quorum-level'
  import { archive } from 'quorum-level/archive'

  const db = new ClassicLevel('original')
  const backup = archive(Replicator(db), 'backup')
  await db.put('expiring', 'x', { ttlMs: 3_600_000 })
  await backup.flush()
  for (let batch = 0; batch < 20; batch++) {
    await db.batch(Array.from({ length: 1000 }, (_, i) => ({ type: 'put', key: (batch + '/' + i).padEnd(40), value: 'x' })))
  }
  await backup.close()
  await db.close()
`

const restored = `
  import assert from 'node:assert/strict'
  import { ClassicLevel } from 'classic-level'
  import { Replicator } from 'quorum-level'

  const db = new ClassicLevel('restored')
  const replicator = Replicator(db)
  assert.equal((await db.keys().all()).length, 20_001)
  assert.ok(Number.isFinite(await replicator.timeLeft('expiring')))
  await db.close()
`

const folder = realpathSync(mkdtempSync(join(tmpdir(), 'quorum-level-')))

try {
  const [packed] = JSON.parse(
    run('.', 'npm', 'pack', '--ignore-scripts', '--json', '--loglevel=error', '--pack-destination', folder)
  )
  const packages = [`quorum-level@file:${join(folder, packed.filename)}`, 'abstract-level@3', 'classic-level@3']
  const { yarn, pnpm } = installManagers()

  const plain = newProject('pnpm')
  assert.throws(() => run(plain, pnpm, 'add', ...packages), { status: 1, stderr: /Ignored build scripts: classic-level/ })
  run(plain, pnpm, 'approve-builds', 'classic-level')
  run(plain, pnpm, 'install')

  const patched = newProject('yarn')
  writeFileSync(join(patched, 'yarn.lock'), '')
  run(patched, yarn, 'add', ...packages)
  assert.ok(existsSync(join(patched, '.pnp.cjs')), "Yarn does not use Plug'n'Play")

  assert.deepEqual(await use(patched, yarn), await use(plain, pnpm))
  console.log('quorum-level: installed with Yarn and pnpm; nodes, an exchange, a backup and its restore ran, with the same syncs')
} catch (err) {
  const { message, stdout = '', stderr = '' } = err as Error & { stdout?: string, stderr?: string }
  console.error(`${message}\n${stdout}${stderr}`)
  process.exitCode = 1
} finally {
  rmSync(folder, { recursive: true, force: true })
}

/** Returns their programs. They use npm's registry, and keep their caches in the temporary folder. */
function installManagers (): { yarn: string, pnpm: string } {
  const project = newProject('managers')
  run(project, 'npm', 'install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error',
    '@yarnpkg/cli-dist@4', 'pnpm@12')
  const setting = (name: string): string => run('.', 'npm', 'config', 'get', name).trim()
  const [registry, caFile] = [setting('registry'), setting('cafile')]
  Object.assign(process.env, {
    YARN_NPM_REGISTRY_SERVER: registry,
    YARN_ENABLE_TELEMETRY: 'false',
    YARN_GLOBAL_FOLDER: join(project, 'yarn'),
    PNPM_CONFIG_REGISTRY: registry,
    PNPM_CONFIG_UPDATE_NOTIFIER: 'false',
    PNPM_CONFIG_STORE_DIR: join(project, 'store'),
    PNPM_CONFIG_CACHE_DIR: join(project, 'cache'),
    ...registry.startsWith('http:') && { YARN_UNSAFE_HTTP_WHITELIST: new URL(registry).hostname },
    ...caFile !== 'null' && { YARN_HTTPS_CA_FILE_PATH: caFile, PNPM_CONFIG_CAFILE: caFile }
  })
  return { yarn: join(project, 'node_modules/.bin/yarn'), pnpm: join(project, 'node_modules/.bin/pnpm') }
}

function newProject (name: string): string {
  const project = join(folder, name)
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  return project
}

/** Returns the syncs of each traced step. */
async function use (project: string, manager: string): Promise<Record<string, Iterable<string>>> {
  const ports = (await freePorts(3)).map(String)
  const node = example('README.md', 'node.mjs').replace(/:300([123])/g, (_, n: string) => `:${ports[Number(n) - 1]}`)
  const site = example('docs/exchange.md', 'site.mjs')
  for (const [name, text] of Object.entries({ node, site, threeNodes, backup, restored })) {
    writeFileSync(join(project, `${name}.mjs`), text)
  }
  const exec = (...args: string[]): string => run(project, manager, 'exec', ...args)
  const trace = (...args: string[]): string[] => syncsOf(project, manager, 'exec', ...args)

  exec('node', 'threeNodes.mjs', ...ports)
  exec('node', 'site.mjs', 'lisbon')
  assert.match(exec('node', 'site.mjs', 'oslo'), /hello from lisbon/)
  const syncs = {
    // How often a running node and its archive sync a file depends on their timing.
    backup: new Set(trace('node', 'backup.mjs')),
    restore: trace('quorum-level', 'restore', 'backup', 'restored'),
    dump: trace('quorum-level', 'dump', 'original', 'dump.ndjson', '--ttl')
  }
  for (const command of ['dump', 'scan']) {
    assert.match(exec('quorum-level', command, './original', '--prefix', 'expiring'), /expiring/, `${command} into a pipe`)
  }
  exec('node', 'restored.mjs')
  return syncs
}

function example (page: string, name: string): string {
  const code = readFileSync(page, 'utf8').split(`<!-- runs: ${name} -->\n\`\`\`js\n`)[1]?.split('```')[0]
  return code ?? assert.fail(`${page} does not have ${name}`)
}

/** The command's syncs within the project, sorted, and without the parts of file names that differ between runs. */
function syncsOf (project: string, ...command: string[]): string[] {
  const log = join(folder, 'strace.log')
  // The launcher of pnpm has no shebang, so `env` has to start it.
  run(project, 'strace', '-f', '-y', '--seccomp-bpf', '-e', 'trace=fsync,fdatasync', '-o', log, 'env', ...command)
  const syncs = [...readFileSync(log, 'utf8').matchAll(/(\w+)\(\d+<(.+?)>/g)]
    .filter(([, , path = '']) => path.startsWith(project))
    .map(([, call, path = '']) => `${call} ./${relative(project, path).replace(/[^/]+(?=\.qla)|[\da-f]{8,}|\d+/g, 'N')}`)
  assert.ok(syncs.length > 0, `strace shows no sync of ${command.join(' ')}`)
  return syncs.sort()
}
