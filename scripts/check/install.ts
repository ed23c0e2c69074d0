/**
 * Installs the package as it would be published, with npm into an empty folder, and uses it there: with three nodes,
 * with other tools, and as the manual shows. Needs `dist`, and the registry. With `--git`, it also installs the last
 * commit from a git URL, which must give the same files.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { checkCommands } from './commands.ts'
import { checkTools, tools } from './tools.ts'
import { checkTutorial } from './tutorial.ts'
import { run } from '../run.ts'

const program = `
  import { once } from 'node:events'
  import { createServer } from 'node:net'
  import { ClassicLevel } from 'classic-level'
  import { Replicator } from 'quorum-level'

  const servers = ['a', 'b', 'c'].map(() => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const addresses = servers.map((server) => ({ host: '127.0.0.1', port: server.address().port }))

  const nodes = servers.map((server, i) => {
    const db = new ClassicLevel('data' + i)
    const peers = addresses.filter((_, other) => other !== i)
    const replicator = Replicator(db, { ...addresses[i], peers, writeTimeoutMs: 60_000 })
    server.on('connection', (socket) => {
      const stream = replicator.createServer()
      stream.pipe(socket).pipe(stream)
    })
    return { db, replicator }
  })
  for (const [i, { db }] of nodes.entries()) await db.put('key' + i, 'value' + i)
  for (const { db } of nodes) {
    const values = await db.getMany(['key0', 'key1', 'key2'])
    if (values.join() !== 'value0,value1,value2') throw new Error('A node reads ' + values.join())
  }
  for (const server of servers) server.close()
  await Promise.all(nodes.map(({ replicator }) => replicator.close()))
  await Promise.all(nodes.map(({ db }) => db.close()))
`

const { values: options } = parseArgs({ options: { git: { type: 'boolean' } } })
const folder = mkdtempSync(join(tmpdir(), 'quorum-level-'))

try {
  const [packed] = JSON.parse(
    run('.', 'npm', 'pack', '--ignore-scripts', '--json', '--loglevel=error', '--pack-destination', folder)
  )
  const published = use('published', join(folder, packed.filename), ...tools)
  await checkTools(join(folder, 'published'))
  await checkCommands(join(folder, 'published'))
  await checkTutorial(join(folder, 'tutorial'), join(folder, packed.filename))
  console.log(
    'quorum-level: installed as published; three nodes ran, one with esbuild, Rollup and Jest, ' +
      'and the tutorial and the commands of the manual'
  )
  if (options.git === true) checkGitUrl(published)
} catch (err) {
  const { message, stdout = '', stderr = '' } = err as Error & { stdout?: string, stderr?: string }
  console.error(`${message}\n${stdout}${stderr}`)
  process.exitCode = 1
} finally {
  rmSync(folder, { recursive: true, force: true })
}

function checkGitUrl (published: readonly string[]): void {
  const clone = join(folder, 'clone')
  run('.', 'git', 'clone', '--quiet', '.', clone)
  const cloned = use('cloned', `git+${pathToFileURL(clone).href}`)
  if (cloned.join() !== published.join()) {
    throw new Error(`A git URL gives\n${cloned.join('\n')}\n\nand not\n${published.join('\n')}`)
  }
  console.log('quorum-level: installed from a git URL, with the same files; three nodes ran')
}

/** Returns the files of the installed package. */
function use (name: string, ...packages: string[]): string[] {
  const project = join(folder, name)
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  run(
    project,
    'npm',
    'install',
    '--prefer-offline',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
    ...packages,
    'abstract-level@3',
    'classic-level@3'
  )
  writeFileSync(join(project, 'nodes.mjs'), program)
  run(project, process.execPath, 'nodes.mjs')
  return readdirSync(join(project, 'node_modules/quorum-level'), { recursive: true, encoding: 'utf8' }).sort()
}
