/** Judges the files that a cut of `guest/program.sh` has left, with the commands that an operator would use. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { Job } from './jobs.ts'
import type { State, Verdict } from './judge.ts'
import type { Entries } from './model.ts'
import { checkEntries, LOST } from './model.ts'

const NAMES = ['a', 'b']
const DATA_FILE = /\.(ldb|log)$|^MANIFEST/
const PROGRAM = `
  const read = name => new (require('classic-level').ClassicLevel)(process.argv[1] + '/' + name).iterator().all()
  Promise.all(${JSON.stringify(NAMES)}.map(read)).then(all => console.log(JSON.stringify(all)))
  setInterval(() => {}, 1000)`

/** Changes the files in `top`. */
export async function judgeProgram ({ name: job, scenario }: Job, payload: string, top: string, { step, acked, cluster }: State): Promise<Verdict> {
  const [directory, sources, target] = [`${top}/0/db`, `${top}/1/dbs`, `${top}/1/plain`]
  const declared = ['--level-folder', sources]
  const env = { QUORUM_LEVEL_ADMIN_TOKEN: 'the-token-of-the-admin-0123456789', QUORUM_LEVEL_ARCHIVE: 'off' }
  const options = { cwd: payload, env, timeout: 180_000, killSignal: 'SIGKILL' } as const
  const log: string[] = []
  const checkWhole = (entries: Entries): void => { checkEntries(entries, acked, scenario.valueBytesMax) }

  async function command (...words: string[]): Promise<string> {
    return (await promisify(execFile)(process.execPath, ['command.js', ...words, '--json'], options)).stdout
  }

  function checkTables (): void {
    const filesOf = (path: string): string[] => readdirSync(path).filter(file => DATA_FILE.test(file)).sort()
    const original = `${payload}/existing-${job}`
    for (const path of NAMES.map(name => `${sources}/${name}`)) {
      // A cut can interrupt the move of the files into their subfolder.
      const folders = [path, `${path}/tables-before-adoption`].filter(existsSync)
      const isIntact = (file: string): boolean => existsSync(`${original}/${file}`) &&
        folders.some(folder => existsSync(`${folder}/${file}`) && readFileSync(`${original}/${file}`).equals(readFileSync(`${folder}/${file}`)))
      const changed = [original, ...folders].flatMap(filesOf).find(file => !isIntact(file))
      if (changed !== undefined) throw new Error(`${path}/${changed} has changed`)
    }
  }

  /** Opens copies, because LevelDB rewrites a directory that it opens. */
  async function checkPlainProgram (): Promise<void> {
    for (const name of NAMES) {
      cpSync(`${sources}/${name}`, `${top}/${name}`, { recursive: true })
      const entries = await readPlain(`${top}/${name}`).catch((error: Error) => {
        if (!String(error.cause).includes('quorum-level-run')) throw error
      })
      log.push(`The plain program ${entries === undefined ? 'is refused' : 'opens'} ${name}`)
      if (entries === undefined) continue
      if (cluster !== undefined) throw new Error(`The plain program can open ${name} after the adoption`)
      checkWhole(entries)
    }
  }

  /** Resolves with the cluster's id. After a finished adoption it uses a copy, so that it repairs nothing for `run`. */
  async function adoptAgain (): Promise<string> {
    const into = cluster === undefined ? directory : `${top}/adopted`
    if (into !== directory) cpSync(directory, into, { recursive: true })
    const printed = await command('adopt', into, '--name', 'db1', ...declared)
    log.push(printed.trim())
    const { cluster: id } = JSON.parse(printed)
    if (id !== (cluster ?? id)) throw new Error(`adopt has printed ${cluster}, and now prints ${id}`)
    return id
  }

  /** Runs the program, and exports again if an export was interrupted. */
  async function checkRun (id: string): Promise<void> {
    const [port, monitor] = (await freePorts(2)).map(String) as [string, string]
    const words = ['run', directory, '--name', 'db1', ...declared, '--port', port, '--monitor', monitor, '--', process.execPath, '-e', PROGRAM, sources]
    const child = spawn(process.execPath, ['command.js', ...words], options)
    const [closed, errors] = [once(child, 'close'), text(child.stderr)]
    try {
      const { value: line } = await createInterface(child.stdout)[Symbol.asyncIterator]().next()
      if (line === undefined) throw new Error(`The program has not run: ${await errors}`)
      for (const entries of JSON.parse(line) as Entries[]) checkWhole(entries)
      if (step === 'exporting' && !existsSync(target)) await command('export', `127.0.0.1:${monitor}`, target, '--live')
    } finally {
      child.kill()
      await closed
      log.push(await errors)
    }
    if (!(await errors).includes(`in the cluster ${id}`)) throw new Error(`run is not in the cluster ${id}`)
  }

  async function check (): Promise<null> {
    if (step !== 'adopting' && cluster === undefined) throw new Error('The recording lacks the id that adopt has printed')
    checkTables()
    await checkPlainProgram()
    await checkRun(await adoptAgain())
    checkTables()
    if (step !== 'exporting' && step !== 'exported') return null
    if (!existsSync(target)) throw new Error(`${LOST}: the finished export is missing`)
    for (const name of NAMES) checkWhole(await readPlain(`${target}/dbs/${name}`))
    return null
  }

  const fault = await check().catch(({ message, cause }: Error) => cause === undefined ? message : `${message}: ${String(cause)}`)
  return { fault, log }
}

async function readPlain (path: string): Promise<Entries> {
  const db = new ClassicLevel(path)
  await db.open()
  return await db.iterator().all().finally(() => db.close())
}
