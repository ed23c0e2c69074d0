// npm runs this when it packs the package, also for a user who installs it from a git URL, and after `npm install` in a
// checkout. Only there may the compiler be missing: `npm ci --omit=dev` wants no build.
import { execSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const isPacking = process.env.npm_package_resolved !== undefined

if (isPacking || existsSync(`${root}node_modules/@typescript/native`)) {
  // Not to stdout, where `npm pack --json` has its own.
  execSync('npm run --silent build', { cwd: root, stdio: ['ignore', 2, 2] })
} else if (!existsSync(`${root}dist`)) {
  process.stderr.write('quorum-level: not built, since the compiler is not installed. Was it left out, as by NODE_ENV=production?\n')
}
