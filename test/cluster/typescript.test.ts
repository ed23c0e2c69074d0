/** Follows "TypeScript" in docs/install.md in a new project, with the defaults of `npm init` and `tsc --init`. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, existsSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const tsc = resolve('node_modules/@typescript/native/bin/tsc')
const install = manual('docs/install.md')

function run (cwd: string, command: string, ...args: string[]): void {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' })
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} failed: ${error ?? stdout + stderr}`)
}

test("the README's example compiles and runs as TypeScript", { timeout: 300_000 }, async (t) => {
  const parent = await tempDirectory(t)
  const cwd = join(parent, 'project')
  // Instead of `npm install`: build the package into the project, which finds all other packages one folder up.
  const installed = join(cwd, 'node_modules/quorum-level')
  run('.', process.execPath, tsc, '-p', 'tsconfig.build.json', '--noCheck', '--outDir', join(installed, 'dist'))
  copyFileSync('package.json', join(installed, 'package.json'))
  symlinkSync(resolve('node_modules'), join(parent, 'node_modules'))

  const ports = (await freePorts(3)).map(String)
  const program = manual('README.md').block('node.mjs').replace(/\b300([123])\b/g, (_, n) => ports[n - 1]!)
  writeFileSync(join(cwd, 'node.ts'), program)
  // Only compiled: the other examples, with the README's `db` and `replicator`.
  writeFileSync(join(cwd, 'notes.ts'), `${program}${install.block('notes.ts')}notes(db)`)
  writeFileSync(join(cwd, 'outcome.ts'), program + manual('docs/guarantees.md').block('outcome'))

  run(cwd, 'npm', 'init', '-y')
  for (const step of install.block('typescript').trim().split('\n')) {
    const [command = '', ...args] = step.split(' ')
    if (step.startsWith('npx tsc')) run(cwd, process.execPath, tsc, ...args.slice(1))
    else if (!step.startsWith('npm install')) run(cwd, command, ...args)
  }

  t.throws(() => { run(cwd, process.execPath, 'node.js') }, /Error: Pass a port/)
  t.notOk(existsSync(join(cwd, 'db-NaN')), 'a start without a port creates no database')

  await Promise.all(ports.map(async (port) => {
    const child = spawn(process.execPath, ['node.js', port], { cwd, stdio: ['ignore', 'pipe', 'inherit'] })
    const exited = once(child, 'exit')
    defer(t, async () => { child.kill('SIGKILL'); await exited })
    let output = ''
    child.stdout.on('data', chunk => { output += chunk })
    t.ok(await eventually(() => ports.every(other => output.includes(`hello from ${other}`))), 'a node prints all keys')
  }))
})
