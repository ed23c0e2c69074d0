/** `npm run failover`: runs the demo of examples/failover, with dynalite and this tree's command on the PATH. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { writeProgram } from '../test/support/cluster/programs.ts'
import { root, temporaryFolder } from '../test/support/folders.ts'
import { installFromNpm } from '../test/support/from-npm.ts'

if (process.platform === 'win32') {
  console.error("'quorum-level run' needs Linux or macOS. Try 'npm run standby'")
  process.exit(2)
}
console.log('Preparing the example; the first run installs dynalite into .tmp\n')
const programs = join(installFromNpm('dynalite-4.0.0', ['dynalite@4.0.0']), 'node_modules/.bin')
const compiled = temporaryFolder('failover-')
writeProgram('bin/quorum-level.ts', compiled, 'command')
execFileSync(process.execPath, ['scripts/build/bundle-preload.js', compiled], { cwd: root })
writeFileSync(join(compiled, 'quorum-level'), '#!/bin/sh\nexec node "$(dirname "$0")/command.js" "$@"\n', { mode: 0o755 })
process.env.PATH = [compiled, programs, process.env.PATH].join(delimiter)
await import(new URL('../examples/failover/demo.js', import.meta.url).href)
