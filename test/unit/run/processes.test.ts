/** Which processes are the program, which wrappers are known, and which commands can start. */
import { spawn, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import test from 'tape'
import type { Test } from 'tape'
import { assertStartable } from '../../../lib/run/processes/executable.ts'
import { macosTable } from '../../../lib/run/processes/macos.ts'
import { Processes, send, systemTable } from '../../../lib/run/processes/processes.ts'
import type { Process } from '../../../lib/run/processes/table.ts'
import { isOnlyWrappers } from '../../../lib/run/processes/wrappers.ts'
import { CHANNEL_VARIABLE } from '../../../lib/run/protocol.ts'
import { testIf } from '../../support/conditional-test.ts'
import { isAlive } from '../../support/program/machines.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const marker = `1:/made/up/${process.pid}/socket`
const unixTest = testIf(process.platform !== 'win32', 'Linux or macOS')

/** Runs a script in a session of its own. Resolves with its id, and the first `count` lines that it prints. */
async function startScript (t: Test, script: string, count: number, value = marker): Promise<{ pid: number, lines: string[] }> {
  const env = { PATH: process.env.PATH, [CHANNEL_VARIABLE]: value }
  const child = spawn('sh', ['-c', script], { detached: true, env, stdio: ['ignore', 'pipe', 'inherit'] })
  const lines: string[] = []
  defer(t, () => { for (const pid of [-(child.pid as number), ...lines.map(line => parseInt(line))]) send(pid, 'SIGKILL') })
  createInterface(child.stdout).on('line', line => lines.push(line))
  await eventually(() => lines.length === count)
  return { pid: child.pid as number, lines }
}

testIf(process.platform === 'linux', '/proc')('a process is the program unless it has left the session, the marker and its parent', { timeout }, async t => {
  // Each of the eight jobs prints which of the three it has left. An orphan waits until its parent has ended.
  const jobs = ['', 'setsid'].flatMap(session => ['', 'env -i'].flatMap(env => [false, true].map(isOrphan => {
    const job = `${session} ${env} /bin/sh -c 'echo $$ ${session} ${env} ${isOrphan ? 'orphan' : ''}; exec sleep 600' &`
    return isOrphan ? `(${job});` : job
  })))
  const { pid, lines } = await startScript(t, `${jobs.join(' ')} echo $$; wait`, 9)
  const stranger = await startScript(t, 'echo $$; exec sleep 600', 1, '1:/another/term/socket')
  const expected = lines.filter(line => !line.endsWith('setsid env -i orphan')).map(line => parseInt(line))
  const processes = new Processes(marker)
  processes.session = pid
  // The environment of a process is unreadable for a moment while it starts another executable.
  await eventually(() => lines.every(line => /^(sleep|sh -c .*wait)/.test(String(systemTable().lookup?.(parseInt(line))?.words()))))
  t.same(lines.map(line => parseInt(line)).filter(one => processes.has(one)), expected)
  t.same(processes.list().map(one => one.pid).sort(), expected.sort())

  process.kill(pid, 'SIGKILL')
  await eventually(() => !isAlive(pid))
  t.equal(processes.list().length, expected.length - 1, 'a known process stays when its parent ends')
  processes.kill()
  await eventually(() => !expected.some(isAlive))
  t.same([isAlive(stranger.pid), processes.list()], [true, []])
})

unixTest('a kill ends a program that keeps starting processes', { timeout }, async t => {
  const { pid } = await startScript(t, 'echo $$; while :; do sleep 60 & sleep 0.01; done', 1)
  const processes = new Processes(marker)
  processes.session = pid
  processes.kill()
  t.ok(await eventually(() => processes.list().length === 0, 20_000))
})

unixTest('if ps fails or prints nonsense, the group stands for the program', { timeout }, async t => {
  for (const ps of [(): string => { throw new Error('made up') }, (): string => 'usage: ps']) {
    const { pid, lines } = await startScript(t, 'sleep 600 & echo $!; wait', 1)
    const processes = new Processes(marker, macosTable(ps))
    processes.session = pid
    t.same(processes.list().map(one => one.pid), [-pid])
    processes.kill()
    await eventually(() => !isAlive(pid) && !isAlive(Number(lines[0])))
  }
})

test("the columns of macOS's ps give the program", { timeout }, async t => {
  const rows = [
    { pid: process.pid, parent: 1, group: 90, state: 'S+', command: 'node quorum-level run' },
    { pid: 9_000_001, parent: process.pid, group: 9_000_001, state: 'Ss', command: 'sh -c node server.js' },
    { pid: 9_000_002, parent: 9_000_001, group: 9_000_002, state: 'R', command: 'node server.js' },
    { pid: 9_000_003, parent: 9_000_001, group: 9_000_001, state: 'Z', command: '<defunct>' },
    { pid: 9_000_004, parent: 1, group: 9_000_004, state: 'S', command: 'node daemon.js', env: `${CHANNEL_VARIABLE}=${marker}` },
    { pid: 9_000_005, parent: 1, group: 9_000_005, state: 'S', command: 'node other.js' }
  ]
  const ps = (flags: readonly string[]): string => rows.map(({ pid, parent, group, state, command, env = '' }) => {
    if (flags.includes('-E')) return `  ${pid} ${command} HOME=/ ${env}`
    if (flags.includes('ucomm=')) return `  ${pid} ${command.split(' ')[0]}      `
    return `  ${pid}  ${parent}  ${group} ${state}   Tue Jan  5 10:00:00 2027     ${command}`
  }).join('\n')
  const processes = new Processes(marker, macosTable(ps))
  processes.session = 9_000_001
  t.same(processes.list().map(one => [one.words(), one.isNode()]), [['sh -c node server.js ', false], ['node server.js ', true], ['node daemon.js ', true]])
})

test('only known wrappers show that the program has crashed', { timeout }, async t => {
  // Each line is a chain from the command to its last descendant, and whether it is dead without and with a crash of Level.
  const chains: Array<[string, boolean, boolean]> = [
    ['node --watch server.js', true, true],
    ['/usr/bin/node -r ./setup.js --watch-path=src server.js', true, true],
    ['npm start > sh -c nodemon > node /app/node_modules/.bin/nodemon server.js', true, true],
    ['node /app/node_modules/tsx/dist/cli.mjs watch server.ts', true, true],
    ['sh -c start > sleep 600', false, true],
    ['node /opt/yarn/bin/yarn.js start > sh -c start > sleep 600', false, true],
    ['node /app/node_modules/.bin/nodemon server.js > node server.js', false, false],
    // The watcher's child may be a build that precedes the program.
    ['node /app/node_modules/.bin/nodemon --exec start > sh -c start', false, true],
    ['node server.js --watch', false, false],
    ['node server.js > sleep 600', false, false],
    ['node /app/unknown-wrapper.js', false, false]
  ]
  for (const [chain, ...expected] of chains) {
    const all = chain.split(' > ').map((line, i): Process => ({
      pid: i + 1, parent: i, session: 1, id: line, words: () => `${line} `, environment: () => '', isNode: () => /^(\S*node|npm) /.test(line)
    }))
    t.same([isOnlyWrappers(all, false), isOnlyWrappers(all, true)], expected, chain)
  }
})

unixTest('a command is refused exactly if the system cannot start it', { timeout }, async t => {
  const folder = await tempDirectory(t)
  const script = (name: string, text: string, mode = 0o755): string => {
    writeFileSync(join(folder, name), text, { mode })
    return join(folder, name)
  }
  const commands: Array<[string, RegExp?]> = [
    ['true'],
    [script('plain', '#!/bin/sh\n')],
    [script('short', '#!/bin/sh')],
    [script('spaced', '#! /usr/bin/env sh\n')],
    [script('split', '#!/usr/bin/env -S sh -e\n')],
    ['node server.js', /in quotes/],
    ['NODE_ENV=production', /Put 'env' before a variable/],
    [folder, /no executable file/],
    [script('unset', '#!/bin/sh\n', 0o644), /execute bit/],
    [script('crlf', '#!/usr/bin/env sh\r\n'), /without CRLF/],
    [script('missing', '#!/no/such/shell\n'), /needs "\/no\/such\/shell"/],
    [script('unknown', '#!/usr/bin/env no-such-shell\n'), /needs "no-such-shell"/]
  ]
  for (const [command, advice] of commands) {
    const refusal = await assertStartable(command).then(() => '', (error: Error) => error.message)
    t.equal(refusal === '', spawnSync(command).status === 0, command)
    t.match(refusal, advice ?? /^$/)
  }
})
