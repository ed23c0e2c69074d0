// Installs Bun from npm, and Deno from conda-forge if micromamba is there. Prints the program of each as JSON; null
// for one that cannot be had. With the name of one runtime as its argument, it prints only that path, or fails.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const folder = fileURLToPath(new URL('../../.tmp/runtimes/', import.meta.url))

const bunPackage = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`

/** `variable`: names a program to use instead. `command`: installs into the folder that follows it. */
const runtimes = [
  {
    name: 'Bun 1.5',
    variable: 'BUN',
    command: ['npm', 'install', '--no-save', '--ignore-scripts', '--loglevel=error', `${bunPackage}@1.5`, '--prefix'],
    program: `node_modules/${bunPackage}/bin/bun`
  },
  {
    name: 'Deno 2.8',
    variable: 'DENO',
    command: ['micromamba', 'create', '--yes', '--quiet', '--override-channels', '-c', 'conda-forge', 'deno=2.8', '--prefix'],
    program: 'bin/deno'
  }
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

function install ({ name, command: [installer, ...args], program }) {
  const prefix = join(folder, name.toLowerCase().replace(' ', '-'))
  const path = join(prefix, program)
  if (existsSync(path)) return path

  // An interrupted installation must not look complete.
  const draft = `${prefix}.${process.pid}`
  mkdirSync(folder, { recursive: true })
  // The test runner removes the extra CA certificates, which a private registry may need.
  const env = { NODE_EXTRA_CA_CERTS: process.env.TEST_EXTRA_CA_CERTS, ...process.env }
  const { status, stderr, error } = spawnSync(installer, [...args, draft], { encoding: 'utf8', env })
  if (status === 0 && !existsSync(prefix)) renameSync(draft, prefix)
  else if (status !== 0 && error?.code !== 'ENOENT') console.error(`${name} could not be installed: ${error?.message ?? stderr}`)
  rmSync(draft, { recursive: true, force: true })
  return existsSync(path) ? path : null
}
