/** Follows the messages of `adopt` and `run` as an operator would, and then checks the data after a takeover. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Test } from 'tape'
import test from 'tape'
import type { Machine, Site, Start, Started } from './machines.ts'
import { commandPath, ENVIRONMENT, fill, site } from './machines.ts'
import { statusWhen } from './status.ts'

export interface Saying {
  readonly phrase: string
}

/** Names a message by a part of its source text. `tidy/advice` checks that each message has such a call. */
export function saying (phrase: string): Saying { return { phrase } }

/** The words that a shell makes of the pattern's first group. */
export function pasted (message: string, pattern: RegExp): string[] {
  const text = pattern.exec(message)?.[1]
  if (text === undefined) throw new Error(`No ${String(pattern)} in: ${message}`)
  return execFileSync('sh', ['-c', `printf '%s\\0' ${text}`], { encoding: 'utf8' }).split('\0').slice(0, -1)
}

export interface Program {
  readonly directories?: readonly string[]
  readonly files?: readonly string[]
  /** Runs after the program has opened its directories, which are in `dbs`. */
  readonly code?: string
}

/** Prints each directory's key `k` with the machine that has opened it last, and each file. */
const programOf = (name: string, { directories = ['db'], files = [], code = '' }: Program): string => `
  const [dbs, found] = [{}, {}]
  for (const path of ${JSON.stringify(directories)}) {
    const db = dbs[path] = new ClassicLevel(path)
    found[path] = (await db.getMany(['k', 'by'])).filter(Boolean).join(' by ')
    await db.put('by', '${name}')
  }
  for (const path of ${JSON.stringify(files)}) found[path] = fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : null
  ${code}
  console.log('has', JSON.stringify(found))
  stay()`

export class Operator {
  readonly site: Site
  readonly db1: Machine
  readonly db2: Machine
  readonly db3: Machine
  /** The flags of `adopt` and `run` so far. */
  flags = ['--level', 'db']
  hasTakenOver = false
  readonly #t: Test
  readonly #supervisors = new Map<Machine, Started>()

  constructor (t: Test, made: Site) {
    this.#t = t
    this.site = made
    this.db1 = made.machines[0]
    this.db2 = made.machines[1]
    this.db3 = made.machines[2]
    this.install({})
  }

  install (program: Program): void {
    for (const machine of this.site.machines) machine.install(programOf(machine.name, program))
  }

  /** Makes Level directories on the first machine, each with its own path at the key `k`. */
  async fill (...paths: string[]): Promise<void> {
    for (const path of paths) await fill(join(this.db1.home, path), { k: path })
  }

  /** Makes files on the first machine, each with its own path as its contents. */
  write (...paths: string[]): void {
    for (const path of paths) {
      mkdirSync(dirname(join(this.db1.home, path)), { recursive: true })
      writeFileSync(join(this.db1.home, path), path)
    }
  }

  /** Adopts `db`. */
  async adopt (): Promise<void> {
    await this.fill('db')
    await this.db1.adopt(this.flags)
  }

  /** Resolves with the message, once the process has printed it. Real machines would all have the same paths. */
  async read (started: Started, { phrase }: Saying): Promise<string> {
    const message = await started.until(() => messagesOf(started).find(one => one.includes(phrase)))
    return message.replaceAll(/\/\S+\/db\d\/app\//g, './')
  }

  /** Resolves with the message of a process that has to fail. */
  async refusal (started: Started, message: Saying): Promise<string> {
    const text = await this.read(started, message)
    this.#t.notEqual(await started.exited, 0, message.phrase)
    return text
  }

  /** Runs a printed command line in a shell, with the monitor of `node` as NODE. Resolves with its output. */
  async type (line: string, node = this.db1, machine = this.db1): Promise<string> {
    const script = line.replace(/^(quorum-level )?/, () => '"$0" "$1" ').replace('NODE', node.monitor)
    const shell = machine.plain(['sh', '-c', script, process.execPath, commandPath()], ENVIRONMENT)
    this.#t.equal(await shell.exited, 0, `${line} ${shell.stderr}`)
    return shell.stdout
  }

  /** Starts a machine's supervisor, after it has stopped an earlier one. The third machine has only a node. */
  async start (machine: Machine, more: readonly string[] = [], start: Start = {}): Promise<Started> {
    await this.stop(machine)
    this.#supervisors.getOrInsertComputed(this.db3, () => this.db3.join({ flags: ['--node-only'] }))
    const supervisor = machine.join({ flags: [...this.flags, ...more], ...start })
    this.#supervisors.set(machine, supervisor)
    return supervisor
  }

  async stop (machine: Machine): Promise<void> {
    await this.#supervisors.get(machine)?.stop()
    this.#supervisors.delete(machine)
  }

  /** Starts the supervisors that do not run, and resolves when the program could move from `from` to `to`. */
  async startAll (from = this.db1, to = this.db2): Promise<[Started, Started]> {
    const running = async (machine: Machine): Promise<Started> => {
      const known = this.#supervisors.get(machine)
      return known?.hasExited === false ? known : await this.start(machine)
    }
    const active = await running(from)
    await active.prints(/has/)
    const standby = await running(to)
    await statusWhen(to, ({ program }) => program?.machine === from.name && program.canFailOver && program.standbys[0] === to.name)
    return [active, standby]
  }

  /** Kills the active machine, and checks what the program finds on the next one. */
  async takeOver (expected: Record<string, string | null> = { db: 'db by db1' }, from = this.db1, to = this.db2): Promise<void> {
    const [active, standby] = await this.startAll(from, to)
    standby.stdout = ''
    await active.kill()
    this.#t.same(JSON.parse((await standby.prints(/has (.*)\n/))[1] as string), expected, 'the data after a takeover')
    this.hasTakenOver = true
  }
}

/** The lines of a log, and the whole output of a command. */
function messagesOf ({ stdout, stderr }: Started): string[] {
  const logged = (stderr.match(/\{"time":.*\}$/gm) ?? []).map(line => JSON.parse(line).message as string)
  return [...logged, stderr, stdout].filter(text => logged.includes(text) || text.endsWith('\n'))
}

export function adviceTest (title: string, follow: (operator: Operator, t: Test) => Promise<void>): void {
  test(title, { timeout: 600_000 }, async t => {
    const operator = new Operator(t, await site(t))
    await follow(operator, t)
    t.ok(operator.hasTakenOver, 'the test has checked a takeover')
  })
}
