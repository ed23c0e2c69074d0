/** What `adopt` and `run` leave on a machine that is killed. Its node is in `a`, and its program's files are in `app`. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { root } from './folders.ts'
import { commandPath, ENVIRONMENT, fill } from './program/machines.ts'

const declarations = ['--level', 'main=data', '--level-folder', 'dbs']
export const programEnvironment = { ...ENVIRONMENT, NODE_PATH: join(root, 'node_modules') }
const optionsIn = (cwd: string) => ({ cwd, env: { ...process.env, ...programEnvironment } })
export const fileFlags = ['--file', 'key.txt']

/** The entries of each directory after the scene. */
export const storedDirectories = {
  data: { adopted: 'größer', changed: 'new' },
  'dbs/old': { adopted: 'in a folder' },
  'dbs/deep/größe 1': { created: 'at run time' }
}

const WRITER = `
  const data = new ClassicLevel('data')
  await data.open()
  await data.batch().put('changed', 'new').del('deleted').write()
  await new ClassicLevel('dbs/deep/größe 1').put('created', 'at run time')
  await ClassicLevel.destroy('dbs/destroyed')
  console.log('written')`

const FILE_WRITER = `
  fs.writeFileSync('key.txt', 'größer')
  fs.writeFileSync('notes.txt', 'only here')
  console.log('written')`

/** The words of `quorum-level` that run `code` on the scene's node. The program stays after it. */
export async function runWords (code: string, flags: readonly string[] = []): Promise<string[]> {
  const [port, monitor] = await freePorts(2)
  const program = `const { ClassicLevel } = require('classic-level'); setInterval(() => {}, 1000); (async () => { ${code} })()`
  const node = ['--name', 'a', '--bind', '127.0.0.1', '--port', String(port), '--monitor', `127.0.0.1:${monitor}`]
  return ['run', '../a', ...node, '--json', ...declarations, ...flags, '--', process.execPath, '-e', program]
}

export const monitorIn = (words: readonly string[]): string => words[words.indexOf('--monitor') + 1] as string

/** Runs the scene in `directory`, with the version in `source`. Resolves with the cluster's id. */
export async function storeProgram (source: string, directory: string): Promise<string> {
  const command = commandPath(source)

  const cwd = join(directory, 'app')
  mkdirSync(cwd)
  await fill(join(cwd, 'data'), { adopted: 'größer', changed: 'old', deleted: 'old' })
  await fill(join(cwd, 'dbs/old'), storedDirectories['dbs/old'])
  await fill(join(cwd, 'dbs/destroyed'), { adopted: 'and destroyed' })

  const adopted = execFileSync(process.execPath, [command, 'adopt', '../a', '--name', 'a', '--json', ...declarations], optionsIn(cwd))
  await runAndKill(source, cwd, await runWords(WRITER))
  return JSON.parse(String(adopted)).cluster
}

/** After `storeProgram()`, the program saves a replicated file and one that pins it. Then an operator stops it. */
export async function storeStoppedProgram (source: string, directory: string): Promise<string> {
  const cluster = await storeProgram(source, directory)
  const cwd = join(directory, 'app')
  const words = await runWords(FILE_WRITER, fileFlags)
  await runAndKill(source, cwd, words, () => {
    execFileSync(process.execPath, [commandPath(source), 'program', 'stop', monitorIn(words), '--yes'], optionsIn(cwd))
  })
  return cluster
}

/** Kills the supervisor once its program has printed `written`, and `last` has returned. */
async function runAndKill (source: string, cwd: string, words: readonly string[], last?: () => void): Promise<void> {
  const supervisor = spawn(process.execPath, [commandPath(source), ...words], optionsIn(cwd))
  let log = ''
  supervisor.stderr.on('data', (text) => {
    log += text
    if (log.includes('"program-ended"')) supervisor.kill('SIGKILL')
  })
  const exited = once(supervisor, 'exit')
  const { value: line } = await createInterface(supervisor.stdout)[Symbol.asyncIterator]().next()
  try {
    if (line !== 'written') throw new Error(`The program has not written its data:\n${log}`)
    last?.()
  } finally {
    supervisor.kill('SIGKILL')
    await exited
  }
}
