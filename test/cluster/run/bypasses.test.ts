/** A shell that empties the environment and calls Node.js by its path loses the preload. Its LevelDB ends the term. */
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { testIf } from '../../support/conditional-test.ts'
import { loneMachine } from '../../support/program/machines.ts'

const timeout = 600_000
const linuxTest = testIf(process.platform === 'linux', '/proc')
const flags = ['--level-folder', 'dbs', '--local', 'cache']
const JOB = `env -i "${process.execPath}" app.mjs`
const write = (path: string): string => `await new ClassicLevel('${path}').put('k', 'v');`

const bypasses = [
  { name: 'an undeclared directory, in another session', path: 'elsewhere', stays: true, script: `setsid -w ${JOB}` },
  { name: 'a short job in a folder', path: 'dbs/a/b', stays: false, script: `mkdir dbs/a; ${JOB}; sleep 600` },
  { name: "a short job at the term's end", path: 'dbs/c', stays: false, script: JOB },
  { name: 'a daemon that has left the program', path: 'dbs/d', stays: true, script: `setsid -f ${JOB} >/dev/null 2>&1; sleep 600` }
]

for (const { name, path, stays, script } of bypasses) {
  linuxTest(`a real LevelDB is named: ${name}`, { timeout }, async t => {
    const machine = await loneMachine(t, flags)
    const { ending } = await machine.once(write(path) + (stays ? 'await sleep(10_000)' : ''), { flags, command: ['sh', '-c', script] })
    t.match(ending, new RegExp(`/${path} .*not replicated.*NODE_OPTIONS`))
  })
}

linuxTest("a local directory is no bypass, and nor is the LevelDB of a process without Level's addon", { timeout }, async t => {
  const machine = await loneMachine(t, flags)
  // Like a browser, this process has LevelDB linked in. Its copy of the addon is not called `.node`.
  const { stdout } = await machine.once("console.log(process.report.getReport().sharedObjects.find(path => path.endsWith('.node')))", { flags })
  copyFileSync(stdout.trim(), join(machine.home, 'linked.so'))
  writeFileSync(join(machine.home, 'browser.cjs'), `
    const addon = { exports: {} }
    process.dlopen(addon, './linked.so')
    const db = addon.exports.db_init()
    addon.exports.db_open(db, 'profile', { createIfMissing: true }).then(() => setTimeout(() => console.log('rendered', typeof db), 3000))`)
  const command = ['sh', '-c', `${JOB} & env -i "${process.execPath}" browser.cjs; wait`]
  const run = await machine.once(`${write('cache')} await sleep(3000)`, { flags, command })
  t.match(run.ending, /exited with code 0/)
  t.equal(run.stdout, 'rendered object\n')
})
