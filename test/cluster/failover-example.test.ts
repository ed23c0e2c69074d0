/** The demo of examples/failover. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import test from 'tape'
import { npmEnvironment } from '../support/from-npm.ts'

const timeout = 600_000

test('npm run failover kills the active dynalite twice, and loses nothing', { timeout }, async t => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', 'scripts/failover.ts'], { timeout, env: npmEnvironment() })
  const takeovers = [...stdout.matchAll(/Killing (\w) with SIGKILL.*\n +(\w) is active/g)]
  t.same(takeovers.map(([, victim, successor]) => victim !== successor), [true, true])
  t.match(stdout, /has (1\d\d) of \1 acknowledged items: 0 lost/)
})

test('npm start and npm test install none of the programs that are tried under run', { timeout }, async t => {
  const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'))
  t.same(Object.keys(packages).filter(path => /node_modules\/(dynalite|pouchdb-server|@y\/websocket-server)$/.test(path)), [])
})
