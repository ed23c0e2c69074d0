// Installs nginx from conda-forge for the tests of docs/existing-programs.md, and prints its prefix. Debian's package
// would also start a server on port 80.
import { execFileSync } from 'node:child_process'
import { existsSync, renameSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const prefix = process.env.NGINX_PREFIX ?? fileURLToPath(new URL('../../.tmp/nginx', import.meta.url))

if (process.env.NGINX_PREFIX === undefined && !existsSync(prefix)) {
  const draft = `${prefix}-${process.pid}`
  execFileSync('micromamba', ['create', '--yes', '--quiet', '--prefix', draft, '--override-channels', '--channel', 'conda-forge', 'nginx'])
  // Another test may have installed it meanwhile.
  if (existsSync(prefix)) rmSync(draft, { recursive: true })
  else renameSync(draft, prefix)
}
console.log(prefix)
