/** Uses an installed package with the tools that many projects have, set up as the manual says. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { run } from '../run.ts'

/** To be installed beside it. */
export const tools = [
  'memory-level@3', 'esbuild@0.28', 'rollup@4', '@rollup/plugin-commonjs@29', '@rollup/plugin-node-resolve@16',
  'jest@30', '@babel/plugin-transform-modules-commonjs@7'
]

const use = `
  const replicator = Replicator(db)
  await db.put('key', 'value')
  if (await db.get('key') !== 'value') throw new Error('A node does not read what it wrote')
  await replicator.close()
  await db.close()
`

export async function checkTools (project: string): Promise<void> {
  await checkCommonJs(project)
  checkServer(project)
  checkPage(project)
  checkJest(project)
}

/** Runs the program for users of level-2pc, as it is and with this package bundled into it. */
async function checkCommonJs (project: string): Promise<void> {
  const program = manual(project, 'UPGRADING.md', /<!-- runs: three nodes -->\n```js\n(.*?)```/s)
  write(project, 'nodes.cjs', program.replace('3000, 3001, 3002', String(await freePorts(3))))
  run(project, 'npx', 'esbuild', 'nodes.cjs', '--bundle', '--platform=node', '--outfile=bundled.cjs',
    '--external:classic-level', '--external:abstract-level')
  for (const file of ['nodes.cjs', 'bundled.cjs']) {
    const output = run(project, process.execPath, file)
    if (output !== '100\n100\n100\n') throw new Error(`${file} prints ${output}`)
  }
}

function checkServer (project: string): void {
  write(project, 'server.js', `
    import { ClassicLevel } from 'classic-level'
    import { Replicator } from 'quorum-level'
    async function main () {
      const db = new ClassicLevel('bundled')
      ${use}
    }
    main()
  `)
  const command = manual(project, 'docs/install.md', /^npx (esbuild server\.js .*)$/m).split(' ')
  run(project, 'npx', ...command)
  run(project, process.execPath, 'out.mjs')
  run(project, 'npx', ...command, '--format=cjs', '--outfile=out.cjs')
  run(project, process.execPath, 'out.cjs')

  run(
    project,
    'npx',
    'esbuild',
    'server.js',
    '--bundle',
    '--platform=node',
    '--outfile=copy.cjs',
    '--external:classic-level'
  )
  const { stderr } = spawnSync(process.execPath, ['copy.cjs'], { cwd: project, encoding: 'utf8' })
  if (!stderr.includes('leave abstract-level and quorum-level out of the bundle')) {
    throw new Error(`A bundle with a copy of abstract-level is not told what to leave out: ${stderr}`)
  }
}

/** A page's bundle runs in Node.js, too, as long as it connects to nobody. */
function checkPage (project: string): void {
  write(project, 'page.js', `
    import { MemoryLevel } from 'memory-level'
    import { Replicator } from 'quorum-level'
    const db = new MemoryLevel()
    ${use}
  `)
  write(project, 'rollup.config.mjs', `
    import commonjs from '@rollup/plugin-commonjs'
    import nodeResolve from '@rollup/plugin-node-resolve'
    const plugins = [commonjs(), ${manual(project, 'docs/browsers.md', /(nodeResolve\(.*?\))/)}]
    export default { input: 'page.js', output: { file: 'page.mjs' }, plugins }
  `)
  run(project, 'npx', 'rollup', '--config')
  if (/^import /m.test(readFileSync(join(project, 'page.mjs'), 'utf8'))) {
    throw new Error('Rollup leaves imports in a page')
  }
  run(project, process.execPath, 'page.mjs')
}

function checkJest (project: string): void {
  write(project, 'jest.config.cjs', manual(project, 'docs/testing.md', /```js\n(module\.exports = .*?)```/s))
  write(project, 'node.test.js', `
    const { ClassicLevel } = require('classic-level')
    const { Replicator } = require('quorum-level')
    test('a node reads what it wrote', async () => {
      expect(require('quorum-level')).toBe(Replicator)
      const db = new ClassicLevel('tested')
      ${use}
    }, 60_000)
  `)
  run(project, 'npx', 'jest', '--ci', '--cacheDirectory=jest-cache')
}

/** What a page of the installed manual tells to do. */
function manual (project: string, page: string, pattern: RegExp): string {
  const found = pattern.exec(readFileSync(join(project, 'node_modules/quorum-level', page), 'utf8'))?.[1]
  if (found === undefined) throw new Error(`${page} does not have ${pattern}`)
  return found
}

function write (project: string, file: string, text: string): void {
  writeFileSync(join(project, file), text)
}
