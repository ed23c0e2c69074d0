/** One run of the program: from the start of a term until its processes have ended, and its writes have settled. */
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { AnyLevel } from '../base/any-level.ts'
import { realEnvironment } from '../base/env.ts'
import { onAbort, sleep, withSignal } from '../base/wait.ts'
import { AwakeClock } from './awake-clock.ts'
import { Bypasses } from './bypasses.ts'
import { termFiles } from './carrier.ts'
import type { Layout } from './declarations.ts'
import { Directories } from './directories.ts'
import type { Log } from './log.ts'
import { RULES_FILE } from './file-rules.ts'
import type { Forwarding } from './forward/index.ts'
import type { Exit } from './processes/guard.ts'
import { ProcessLog } from './processes/process-log.ts'
import type { OnStreams } from './processes/program.ts'
import { Program } from './processes/program.ts'
import { openTermFolder } from './processes/term-folder.ts'
import { isOnlyWrappers } from './processes/wrappers.ts'
import { IF_SLOW, ProgramFailure, StopTimeout } from './program-failure.ts'
import { ProgramSession, SharedState } from './session.ts'
import type { Backend } from './steps.ts'

/** How long SIGTERM waits for all machines to hold their callers, and for the program to accept the earlier ones. */
export const DRAIN_MAX_MS = 5000
/** How long the connections of killed processes may take to end. */
const DISCONNECT_MS = 200
/** The placeholders that are checked each second. */
const CHECKED_PLACEHOLDERS = 20
/** A program that has opened no replicated directory after this many seconds causes a warning. */
const UNOPENED_SECONDS = 60
/** While no thread has Level, the program's processes are searched for a crash at this interval. */
const WRAPPER_SECONDS = 3
/** The search of all descriptors, with the sockets, is costly. It is more frequent only while the program starts. */
const OPEN_FILES_SECONDS = 30

export interface TermSettings {
  readonly command: readonly string[]
  /** The node's directory. */
  readonly directory: string
  /** For how long the program may outlive a supervisor that stalls now. False if no other machine can take over. */
  readonly silentSeconds: () => number | false
  readonly layout: Layout
  readonly hangSeconds: number
  /** How long the program may take to stop after SIGTERM. */
  readonly stopMs: number
  /** The fenced database. */
  readonly db: AnyLevel
  readonly store: Backend['store']
  readonly reads: Backend['reads']
  readonly files: Backend['files']
  readonly onOpened: () => void
  readonly log: Log
  /** Only with `--forward`. */
  readonly forwarding?: Pick<Forwarding, 'drain'> | undefined
  /** Each runs from the program's start until its stop begins. If one rejects before that, the program is killed. */
  readonly checks?: ReadonlyArray<(done: AbortSignal) => Promise<void>>
  /** Aborts when the term ends. */
  readonly signal: AbortSignal
  /** Aborts at a graceful shutdown, during which the fence still lets writes pass. */
  readonly stop: AbortSignal
  /** Aborts when an operator or `--health` asks for the program's end. It then stops as at a shutdown. */
  readonly halt: AbortSignal
  readonly onStreams?: OnStreams
}

interface Connections {
  readonly sessions: ReadonlySet<ProgramSession>
  /** Whether a process that used Level has failed or was killed since the last connection was made. */
  hasCrashed: boolean
}

/** Resolves with how the program has ended. Rejects with the reason if it was killed, or could not begin. */
export async function runProgram (settings: TermSettings): Promise<Exit> {
  const { command, directory, silentSeconds, layout, db, store, reads, files, log, signal, stop } = settings
  const { halt, stopMs, forwarding, checks = [], onStreams } = settings
  const directories = await Directories.prepare(db, layout, log)
  const bypasses = new Bypasses(layout, name => directories.has(name))
  const sessions = new Set<ProgramSession>()
  const connections: Connections = { sessions, hasCrashed: false }
  const released = (): Promise<unknown> => ended([...sessions].filter(session => !session.isConnected))
  const processLog = new ProcessLog(log)
  const onOpened = (pid: number): void => {
    settings.onOpened()
    void program?.started.then(() => { processLog.onOpened(pid) })
  }
  const backend = { db, store, reads, directories, files, onOpened, log, released }
  let program: Program | undefined
  const failed = new AbortController()
  // The term's signal aborts before any call rejects, so the program never sees an error of the fence.
  const shared = new SharedState(error => {
    program?.processes.kill()
    failed.abort(error)
  })
  const server = createServer(socket => {
    const session = new ProgramSession(socket, backend, shared)
    sessions.add(session)
    connections.hasCrashed = false
    void session.ended.then(() => {
      sessions.delete(session)
      if (session.hasCrashed) connections.hasCrashed = true
    })
  })
  const { carrier, remove } = await openTermFolder(directory, server)
  let exit: Exit = { description: 'was not started', code: null }
  try {
    await writeFile(join(carrier.folder, RULES_FILE), JSON.stringify(files.rules))
    reads.lease.open(join(carrier.folder, termFiles.lease), error => { shared.fail(error) })
    server.on('error', error => { shared.fail(error) })
    signal.throwIfAborted()
    if (halt.aborted) return exit
    const started = program = new Program(command, layout.cwd, carrier, silentSeconds, onStreams)
    void started.started.then(pid => { if (pid !== undefined) processLog.onStarted(pid) })
    await withSignal([failed.signal], async done => {
      watch(settings, started, connections, directories, bypasses, done)
        .catch(error => done.aborted || shared.fail(error))
      onAbort(done, onAbort(signal, () => { if (!stop.aborted) shared.fail(signal.reason) }))
      await withSignal([signal, halt, done], asked => {
        for (const check of checks) check(asked).catch(error => asked.aborted || shared.fail(error))
        return Promise.race([started.exited, untilAborted(asked)])
      })
      if (!(stop.aborted || halt.aborted) || done.aborted) return
      await forwarding?.drain(DRAIN_MAX_MS, done)
      await checkOpenFiles(files, started).catch((error: Error) => { shared.fail(error) })
      const stopped = started.terminate(done).then(() => ended(sessions))
      const late = sleep(realEnvironment, stopMs, done).then(() => { shared.fail(new StopTimeout(stopMs)) })
      await Promise.allSettled([Promise.race([stopped, late])])
    })
  } finally {
    exit = await program?.close() ?? exit
    reads.lease.close()
    server.close()
    // A process that could not be killed ends itself when its connection does.
    await withSignal([], done => Promise.race([ended(sessions), sleep(realEnvironment, DISCONNECT_MS, done)]))
    for (const session of sessions) session.disconnect()
    await ended(sessions)
    await remove()
  }
  failed.signal.throwIfAborted()
  await bypasses.checkAll()
  for (const warning of await directories.findVanished()) log.write('warn', warning, { event: 'directory-vanished' })
  return exit
}

function untilAborted (signal: AbortSignal): Promise<void> {
  return new Promise(resolve => { onAbort(signal, resolve) })
}

function checkOpenFiles (files: Backend['files'], program: Program): Promise<void> {
  return files.checkOpenFiles(program.processes.list().map(({ pid }) => pid))
}

function ended (sessions: Iterable<ProgramSession>): Promise<unknown> {
  return Promise.all(Array.from(sessions, session => session.ended))
}

/** Rejects if the program hangs, or bypasses the supervisor. */
async function watch (
  { files, hangSeconds, log }: TermSettings, program: Program, connections: Connections,
  directories: Directories, bypasses: Bypasses, done: AbortSignal
): Promise<never> {
  const reported = new Set<string>()
  const clock = new AwakeClock()
  let deadSeconds = 0
  for (;;) {
    await clock.sleep(1000, done)
    const seconds = clock.ms / 1000
    const { sessions, hasCrashed } = connections
    for (const session of sessions) {
      if (session.tick() < hangSeconds) continue
      throw new ProgramFailure(`its event loop has not turned for ${hangSeconds} s. Find the cause, or ${IF_SLOW}`)
    }
    // A wrapper such as nodemon outlives the program, and waits for a change of its files.
    const isSuspect = sessions.size === 0 && (deadSeconds > 0 || seconds % WRAPPER_SECONDS === 0)
    deadSeconds = isSuspect && isOnlyWrappers(program.processes.list(), hasCrashed) ? deadSeconds + 1 : 0
    if (deadSeconds >= hangSeconds) {
      throw new ProgramFailure(`it has crashed, and was not restarted within ${hangSeconds} s`)
    }
    if (seconds === UNOPENED_SECONDS) directories.isFirstMinute = false
    if (!directories.hasOpened && seconds === UNOPENED_SECONDS) {
      log.write('warn', 'The program has opened no declared directory, so nothing is replicated', { event: 'no-level' })
    }
    await bypasses.check(program.processes)
    if (seconds % OPEN_FILES_SECONDS === 0 || Number.isInteger(Math.log2(seconds))) await checkOpenFiles(files, program)
    for (const warning of await directories.findVanished(CHECKED_PLACEHOLDERS)) {
      if (!reported.has(warning)) log.write('warn', warning, { event: 'directory-vanished' })
      reported.add(warning)
    }
  }
}
