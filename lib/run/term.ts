/** One run of the program: from the start of a term until its processes have ended, and its writes have settled. */
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { AnyLevel } from '../base/any-level.ts'
import { realEnvironment } from '../base/env.ts'
import { onAbort, sleep, withSignal } from '../base/wait.ts'
import type { Layout } from './declarations.ts'
import { Directories } from './directories.ts'
import type { Log } from './log.ts'
import { ProcessGroup } from './process-group.ts'
import { CHANNEL_VARIABLE, PROTOCOL_VERSION } from './protocol.ts'
import { ProgramSession, SharedState } from './session.ts'
import type { Backend } from './steps.ts'

/** How long the program may take to stop after SIGTERM. */
const STOP_MS = 30_000
/** How long the connections of killed processes may take to end. */
const DISCONNECT_MS = 200
/** The placeholders that are checked each second. */
const CHECKED_PLACEHOLDERS = 20
/** A program that has not loaded Level after this many seconds causes a warning. */
const UNCONNECTED_SECONDS = 60
/** A socket's path may have only about 100 bytes. */
const TMPDIR_BYTES_MAX = 60

export interface TermSettings {
  readonly command: readonly string[]
  readonly layout: Layout
  readonly hangSeconds: number
  /** The fenced database. */
  readonly db: AnyLevel
  readonly store: Backend['store']
  readonly reads: Backend['reads']
  readonly log: Log
  /** Aborts when the term ends. */
  readonly signal: AbortSignal
  /** Aborts at a graceful shutdown, during which the fence still lets writes pass. */
  readonly stop: AbortSignal
}

interface Connections {
  readonly sessions: ReadonlySet<ProgramSession>
  /** `crashed`: since the last connection was made, a process that used Level has failed or was killed. */
  state: 'none' | 'connected' | 'crashed'
}

/** Resolves with how the program has ended. Rejects with the reason if it was killed, or could not begin. */
export async function runProgram (settings: TermSettings): Promise<string> {
  const { command, layout, db, store, reads, log, signal, stop } = settings
  const directories = await Directories.prepare(db, layout, name => {
    log.write('info', `The program has created the directory '${name}'`, { event: 'directory-created', name })
  })
  const sessions = new Set<ProgramSession>()
  const connections: Connections = { sessions, state: 'none' }
  const released = (): Promise<unknown> => ended([...sessions].filter(session => !session.isConnected))
  const backend = { db, store, reads, directories, released }
  let program: ProcessGroup | undefined
  const failed = new AbortController()
  // The term's signal aborts before any call rejects, so the program never sees an error of the fence.
  const shared = new SharedState(error => {
    program?.kill()
    failed.abort(error)
  })
  const server = createServer(socket => {
    const session = new ProgramSession(socket, backend, shared)
    sessions.add(session)
    connections.state = 'connected'
    void session.ended.then(() => {
      sessions.delete(session)
      if (session.hasCrashed) connections.state = 'crashed'
    })
  })
  const parent = Buffer.byteLength(tmpdir()) > TMPDIR_BYTES_MAX ? '/tmp' : tmpdir()
  const temporary = await mkdtemp(join(parent, 'quorum-level-'))
  const socketPath = join(temporary, 'socket')
  let exit = ''
  try {
    await once(server.listen(socketPath), 'listening')
    server.on('error', error => { shared.fail(error) })
    signal.throwIfAborted()
    const started = program = new ProcessGroup(command, environmentOf(socketPath), temporary)
    const { pid } = started
    if (pid !== undefined) log.write('info', `The program runs as process ${pid}`, { event: 'program-started', pid })
    await withSignal([failed.signal], async done => {
      watch(settings, started, connections, directories, done).catch(error => done.aborted || shared.fail(error))
      await new Promise(resolve => {
        void started.exited.then(resolve)
        for (const one of [signal, done]) onAbort(one, () => { resolve(null) })
      })
      if (signal.aborted && !stop.aborted) shared.fail(signal.reason)
      if (!stop.aborted || done.aborted) return
      // A shell can end before the program that it has started.
      const stopped = started.terminate().then(() => ended(sessions))
      const late = sleep(realEnvironment, STOP_MS, done).then(() => {
        shared.fail(new Error(`It has not stopped within ${STOP_MS / 1000} s of SIGTERM`))
      })
      await Promise.allSettled([Promise.race([stopped, late])])
    })
  } finally {
    program?.kill()
    server.close()
    exit = await program?.exited ?? exit
    // A process outside the group ends itself when its connection does.
    await withSignal([], done => Promise.race([ended(sessions), sleep(realEnvironment, DISCONNECT_MS, done)]))
    for (const session of sessions) session.disconnect()
    await ended(sessions)
    await rm(temporary, { recursive: true, force: true })
  }
  failed.signal.throwIfAborted()
  for (const warning of await directories.findVanished()) log.write('warn', warning, { event: 'directory-vanished' })
  return exit
}

function ended (sessions: Iterable<ProgramSession>): Promise<unknown> {
  return Promise.all(Array.from(sessions, session => session.ended))
}

/** The node's secrets are not the program's. */
function environmentOf (socketPath: string): NodeJS.ProcessEnv {
  const preload = fileURLToPath(new URL('preload.cjs', import.meta.url))
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('QUORUM_LEVEL_'))),
    NODE_OPTIONS: `--require "${preload.replace(/["\\]/g, '\\$&')}" ${process.env.NODE_OPTIONS ?? ''}`.trimEnd(),
    [CHANNEL_VARIABLE]: `${PROTOCOL_VERSION}:${socketPath}`
  }
}

/** Rejects if the program hangs, or bypasses the supervisor. Time is counted in ticks, so a freeze is no hang. */
async function watch (
  { layout, hangSeconds, log }: TermSettings, program: ProcessGroup, connections: Connections,
  directories: Directories, done: AbortSignal
): Promise<never> {
  const reported = new Set<string>()
  for (let [seconds, deadSeconds] = [1, 0]; ; seconds++) {
    await sleep(realEnvironment, 1000, done)
    const { sessions, state } = connections
    for (const session of sessions) {
      if (session.tick() >= hangSeconds) throw new Error(`Its event loop has not turned for ${hangSeconds} s`)
    }
    // A wrapper such as nodemon outlives the program, and waits for a change of its files.
    deadSeconds = state === 'crashed' && sessions.size === 0 ? deadSeconds + 1 : 0
    if (deadSeconds >= hangSeconds) {
      throw new Error(`Its process that used Level has crashed, and was not restarted within ${hangSeconds} s`)
    }
    if (state === 'none' && seconds === UNCONNECTED_SECONDS) {
      log.write('warn', 'The program has not loaded Level, so nothing is replicated', { event: 'no-level' })
    }
    const bypassed = (await program.lockedDirectories()).find(path => layout.ownerOf(path)?.kind !== 'local')
    if (bypassed !== undefined) {
      throw new Error(
        `It has opened ${bypassed} with a LevelDB that was not intercepted, so those writes are not replicated. The ` +
          'program must run on Node.js, and its scripts must add to NODE_OPTIONS instead of replacing it'
      )
    }
    for (const warning of await directories.findVanished(CHECKED_PLACEHOLDERS)) {
      if (!reported.has(warning)) log.write('warn', warning, { event: 'directory-vanished' })
      reported.add(warning)
    }
  }
}
