/**
 * What `windows.ts` runs under Wine, in a project that has the package installed: the demo's tour, and then three
 * nodes of `serve` with an erasure, a refill, a backup and a restore. It has a network of its own, so its ports are fixed.
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { fork, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect } from 'quorum-level/client'

const COMMAND = 'node_modules/quorum-level/dist/bin/quorum-level.js'
const names = ['a', 'b', 'c']
const portOf = (name: string): number => 3001 + names.indexOf(name)
const monitorOf = (name: string): string => `127.0.0.1:${9001 + names.indexOf(name)}`
const peers = names.map(name => `127.0.0.1:${portOf(name)}`)

const randomText = (bytes: number): string => randomBytes(bytes).toString('base64')
const clientSecret = randomText(24)
const env = {
  ...process.env,
  QUORUM_LEVEL_SECRET: randomText(24),
  QUORUM_LEVEL_CLIENT_SECRET: clientSecret,
  QUORUM_LEVEL_ADMIN_TOKEN: randomBytes(24).toString('hex')
}

/** On Windows, one process cannot send a signal to another. With this module, a message has the effect of Ctrl-C. */
const CTRL_C = `data:text/javascript,${encodeURIComponent(`
  process.once('message', () => { process.emit('SIGINT') })
  process.channel.unref()
`)}`

/** Runs a command to its end, and resolves with its output. */
async function run (words: string[], input = ''): Promise<string> {
  const child = spawn(process.execPath, [COMMAND, ...words], { env })
  child.stdin.end(input)
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  assert.equal(code, 0, `${words.join(' ')} ended with ${code}:\n${stdout}${stderr}`)
  return stdout
}

/** Starts a command that goes on, and resolves when it has printed `ready`. */
function start (words: string[], ready: string): Promise<ChildProcess> {
  const child = fork(COMMAND, words, { env, execArgv: ['--import', CTRL_C], silent: true })
  let printed = ''
  child.stderr?.on('data', (chunk) => { process.stderr.write(chunk) })
  return new Promise((resolve, reject) => {
    child.stdout?.on('data', (chunk) => { if ((printed += chunk).includes(ready)) resolve(child) })
    child.on('exit', (code) => { reject(new Error(`${words.join(' ')} ended with ${code}:\n${printed}`)) })
  })
}

function serve (name: string): Promise<ChildProcess> {
  const options = ['--name', name, '--bind', '127.0.0.1', '--port', String(portOf(name)), '--monitor', monitorOf(name)]
  return start(['serve', name, ...peers, ...options], ' serves ')
}

/** Only the tour kills a node, because the server of Wine 8 can crash when a process is killed. */
async function stop (child: ChildProcess): Promise<void> {
  child.send('stop')
  assert.deepEqual(await once(child, 'exit'), [0, null])
}

/** Whether a file in the directory has these bytes. Windows lets nobody read the lock files, which are empty. */
function isStored (directory: string, value: string): boolean {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter(entry => entry.isFile() && !/lock$/i.test(entry.name))
    .some(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(value))
}

function passed (step: string): void {
  console.log(`ok ${step}, after ${process.uptime().toFixed(0)} s`)
}

assert.equal(process.platform, 'win32')
console.log(`Node.js ${process.version} for Windows`)

assert.match(await run(['demo'], 'tour\n'), /tour: every step passed/)
passed('the tour')

const [a, b, c] = await Promise.all([serve('a'), serve('b'), serve('c')])
const db = connect({ peers, secret: clientSecret })
// More than LevelDB keeps in memory, so that it writes table files.
const entries = Array.from({ length: 1000 }, (_, i) => ({ key: `kept/${1000 + i}`, value: randomText(3750) }))
const erased = randomText(48)
await db.put('erased/1', erased)
for (let i = 0; i < entries.length; i += 100) {
  await db.batch(entries.slice(i, i + 100).map(entry => ({ type: 'put', ...entry })))
}
await db.del('erased/1')
await db.close()

async function assertHasEntries (directory: string): Promise<void> {
  const expected = entries.map(({ key, value }) => `${key}\t${value}\n`).join('')
  assert.ok(await run(['scan', `.\\${directory}`]) === expected, `${directory} has other entries than were written`)
}

await run(['check', ...names.map(monitorOf)])
assert.deepEqual(names.filter(name => isStored(name, erased)), names)
await run(['erase', monitorOf('a'), '--prefix', 'erased/', '--yes'])
assert.deepEqual(names.filter(name => isStored(name, erased)), [])
passed('an erasure')

// The erasure has truncated the logs, so the node needs a snapshot transfer.
await stop(c)
rmSync('c', { recursive: true })
const refilled = await serve('c')
await run(['check', ...names.map(monitorOf)])
passed('a refill')

await stop(await start(['archive', 'backup', ...peers], 'Everything up to position'))
await Promise.all([a, b, refilled].map(stop))
await assertHasEntries('c')
assert.match(await run(['verify', 'backup']), /Nothing is missing/)
await run(['restore', 'backup', 'restored'])
await assertHasEntries('restored')
passed('a backup and a restore')

console.log('Every step passed')
