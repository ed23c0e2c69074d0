// Installs Bun and Deno from conda-forge, if micromamba is there. Prints the program of each as JSON; null
// for one that cannot be had. With the name of one runtime as its argument, it prints only that path, or fails.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const folder = fileURLToPath(new URL('../../.tmp/runtimes/', import.meta.url))

/** `variable`: names a program to use instead. */
const runtimes = [
  { name: 'Bun 1.3', variable: 'BUN', spec: 'bun=1.3', program: 'bun' },
  { name: 'Deno 2.8', variable: 'DENO', spec: 'deno=2.8', program: 'deno' }
]

const wanted = process.argv[2]
if (wanted === undefined) {
  console.log(JSON.stringify(Object.fromEntries(runtimes.map(runtime => [runtime.name, find(runtime)]))))
} else {
  const runtime = runtimes.find(({ name }) => name === wanted)
  const path = runtime === undefined ? null : find(runtime)
  if (path === null) {
    console.error(`${wanted} is missing: see test/README.md`)
    process.exit(1)
  }
  console.log(resolve(path))
}

function find (runtime) {
  return process.env[runtime.variable] ?? install(runtime)
}

function install ({ name, spec, program }) {
  const prefix = join(folder, spec.replace('=', '-'))
  const path = join(prefix, 'bin', program)
  if (existsSync(path)) return path

  // An interrupted installation must not look complete.
  const draft = `${prefix}.${process.pid}`
  mkdirSync(folder, { recursive: true })
  const args = ['create', '--yes', '--quiet', '--prefix', draft, '--override-channels', '--channel', 'conda-forge', spec]
  const { status, stderr, error } = spawnSync('micromamba', args, { encoding: 'utf8' })
  if (status === 0 && !existsSync(prefix)) renameSync(draft, prefix)
  else if (status !== 0 && error?.code !== 'ENOENT') console.error(`${name} could not be installed: ${error?.message ?? stderr}`)
  rmSync(draft, { recursive: true, force: true })
  return existsSync(path) ? path : null
}
