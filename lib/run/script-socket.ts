/**
 * The channel between `quorum-level exec` and its supervisor: lines of JSON, on a Unix socket in a folder of the node's
 * directory that no other user can enter. It is the only way to name a command, so no token or record can run one.
 */
import { once } from 'node:events'
import { mkdir, rm } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { createServer } from 'node:net'
import { resolve } from 'node:path'
import type { Readable, Writable } from 'node:stream'
import { socketIn } from './carrier.ts'
import type { Log } from './log.ts'
import type { OnStreams } from './processes/program.ts'

/**
 * The first request has the command. The caller sends a piece of input, in base64, only after a reply has asked for it.
 * So the supervisor can always read, and notices an interruption even if the script reads nothing.
 */
export interface Request {
  readonly command?: readonly string[]
  /** Null at the end of the input. */
  readonly input?: string | null
  readonly interrupt?: true
}

export interface Reply {
  readonly wantsInput?: true
  /** In base64. */
  readonly stdout?: string
  readonly stderr?: string
  /** A warning of the supervisor. */
  readonly note?: string
  /** The last reply. */
  readonly result?: ScriptResult
}

export interface ScriptResult {
  /** Null unless the script has exited by itself. */
  readonly code: number | null
  readonly message: string
  readonly hasBegun: boolean
}

export interface Script {
  readonly command: readonly string[]
  /** Aborts when the caller asks for that, or is gone. */
  readonly interrupted: AbortSignal
  readonly onStreams: OnStreams
  readonly note: (message: string) => void
}

/** More than any system's limit for a command line. */
const LINE_LENGTH_MAX = 2 ** 24
/** At a shutdown, a caller has this long to read the rest of the output. */
const FLUSH_MS = 1000

export function scriptFolderIn (directory: string): string { return resolve(directory, 'quorum-level-exec') }

/** Resolves when the system has the line, or the connection has ended. */
export function sendLine (socket: Socket, message: Request | Reply): Promise<unknown> {
  return new Promise(resolve => { socket.write(`${JSON.stringify(message)}\n`, resolve) })
}

/** Reads only as fast as the caller takes the messages. */
export async function * messagesOf<Message> (socket: Socket): AsyncGenerator<Message, void, void> {
  let rest = ''
  for await (const text of socket.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = (rest + text).split('\n')
    rest = lines.pop() as string
    if (rest.length > LINE_LENGTH_MAX) throw new Error('The line is too long')
    for (const line of lines) yield JSON.parse(line)
  }
}

/** Resolves with a function that closes the socket, once the running scripts have ended. `run` must not reject. */
export async function acceptScripts (
  directory: string, run: (script: Script) => Promise<ScriptResult>, log: Log
): Promise<() => Promise<void>> {
  const folder = scriptFolderIn(directory)
  const connections = new Set<ScriptConnection>()
  const server = createServer(socket => {
    const connection = new ScriptConnection(socket, run)
    connections.add(connection)
    void connection.ended.then(() => connections.delete(connection))
  })
  // The node and the program outlast a full disk.
  const report = ({ message }: Error): void => {
    log.write('warn', `'quorum-level exec' may not reach this supervisor: ${message}`, { event: 'error' })
  }
  let socket: ReturnType<typeof socketIn> | undefined
  try {
    await rm(folder, { recursive: true, force: true })
    await mkdir(folder, { mode: 0o700 })
    socket = socketIn(folder)
    await once(server.listen(socket.path), 'listening')
    server.on('error', report)
  } catch (error) {
    report(error as Error)
  }
  return async () => {
    server.close()
    socket?.release()
    await Promise.all(Array.from(connections, connection => connection.close()))
    await rm(folder, { recursive: true, force: true })
  }
}

/** One connection, which runs at most one script. */
class ScriptConnection {
  /** Resolves when the connection and its script have ended. */
  readonly ended: Promise<unknown>
  readonly #socket: Socket
  readonly #interrupted = new AbortController()
  #result: Promise<ScriptResult> | undefined
  #stdin: Writable | undefined

  constructor (socket: Socket, run: (script: Script) => Promise<ScriptResult>) {
    // The reader gets each error.
    this.#socket = socket.on('error', () => {})
    // An invalid request or a broken connection counts as the caller's end.
    this.ended = Promise.allSettled([this.#read(run)]).then(() => {
      this.#interrupted.abort()
      return this.#result
    })
  }

  async close (): Promise<void> {
    this.#interrupted.abort()
    await this.#result
    const timer = setTimeout(() => { this.#socket.destroy() }, FLUSH_MS)
    await this.ended
    clearTimeout(timer)
  }

  async #read (run: (script: Script) => Promise<ScriptResult>): Promise<void> {
    for await (const { command, input, interrupt } of messagesOf<Request>(this.#socket)) {
      if (this.#result === undefined) {
        if (!Array.isArray(command) || command.length === 0 || command.some(word => typeof word !== 'string')) return
        this.#start(command, run)
      }
      if (interrupt === true) this.#interrupted.abort()
      if (input === null) this.#stdin?.end()
      else if (input !== undefined) this.#stdin?.write(input, 'base64', error => { if (!error) this.#askForInput() })
    }
  }

  #start (command: readonly string[], run: (script: Script) => Promise<ScriptResult>): void {
    let copied: Promise<unknown> | undefined
    const onStreams: OnStreams = (stdin, stdout, stderr) => {
      // A script need not read its input.
      this.#stdin = stdin.on('error', () => {})
      this.#askForInput()
      copied = Promise.allSettled([this.#copy(stdout, 'stdout'), this.#copy(stderr, 'stderr')])
    }
    const note = (note: string): void => { void sendLine(this.#socket, { note }) }
    this.#result = run({ command, interrupted: this.#interrupted.signal, onStreams, note })
    void this.#result.then(async result => {
      await copied
      await sendLine(this.#socket, { result })
    })
  }

  #askForInput (): void { void sendLine(this.#socket, { wantsInput: true }) }

  async #copy (stream: Readable, name: 'stdout' | 'stderr'): Promise<void> {
    for await (const chunk of stream) await sendLine(this.#socket, { [name]: (chunk as Buffer).toString('base64') })
  }
}
