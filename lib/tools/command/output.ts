import { once } from 'node:events'
import { fstatSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { printable, printableInLine, printableJson } from './printable.ts'

const BAR_WIDTH = 30
/** A counter is drawn at most this often. */
const COUNTER_MS = 100

/** A terminal, or not. */
type Stream = NodeJS.WritableStream & { readonly isTTY?: boolean, readonly columns?: number, readonly fd?: number }

/** Those of a process. */
export interface Streams {
  readonly stdout: Stream
  readonly stderr: Stream
  readonly stdin?: NodeJS.ReadableStream & { readonly isTTY?: boolean }
}

/** Prints the results of a command: on standard output, for people, or as JSON for programs. */
export class Output {
  readonly isJson: boolean
  readonly #out: Stream
  readonly #err: Stream
  readonly #streams: Streams
  #isFile: boolean | undefined
  #bar = ''
  #countedAt = -Infinity

  constructor (isJson: boolean, streams: Streams) {
    this.isJson = isJson
    this.#out = streams.stdout
    this.#err = streams.stderr
    this.#streams = streams
  }

  /** The results go to a terminal. */
  get isTerminal (): boolean { return this.#out.isTTY === true }

  /** They go to a file, and so no other command of a pipeline uses the terminal. */
  get isFile (): boolean {
    // After a plain stat of a pipe, Node.js resolves no link in the next import, and pnpm's packages are links.
    return (this.#isFile ??= this.#out.fd !== undefined && fstatSync(this.#out.fd, { bigint: true }).isFile())
  }

  /** Standard input. A process opens it when this is first read. */
  get input (): AsyncIterable<string | Uint8Array> | readonly never[] { return this.#streams.stdin ?? [] }

  /** A person can answer a question. */
  get isInteractive (): boolean { return this.#streams.stdin?.isTTY === true && this.#err.isTTY === true }

  /** How many columns a line may have: as many as the terminal, or any number. */
  get columns (): number {
    // A terminal that nobody has given a size, as in a container, says 0.
    return this.#out.columns || Infinity
  }

  /** `value` is what programs get, on a line of its own. Await it, where there may be many of them. */
  async print (value: unknown, text: string): Promise<void> {
    this.#drawStatus('')
    await this.write(`${this.isJson ? printableJson(value) : printable(text)}\n`)
  }

  /** A part of a long result, as it is: the caller has made it printable. Resolves when the reader takes more. */
  async write (data: string | Uint8Array): Promise<void> {
    if (this.isTerminal) this.#drawStatus('')
    if (this.isFile) this.#writeFile(data)
    else if (!this.#out.write(data)) await once(this.#out, 'drain')
  }

  /** Like `write()`, but resolves only when the system has the data, so they are never joined with the next. */
  async writeThrough (data: Uint8Array): Promise<void> {
    if (this.isFile) return this.#writeFile(data)
    const error = await new Promise<Error | null | undefined>(resolve => { this.#out.write(data, resolve) })
    if (error != null) throw error
  }

  /** The stream that Node.js has for a file takes a short write, as on a full disk, for a whole one. */
  #writeFile (data: string | Uint8Array): void {
    try {
      writeFileSync(this.#out.fd as number, data)
    } catch (error) {
      // The stream's listener decides whether the process goes on.
      this.#out.emit('error', error)
      throw error
    }
  }

  /** Resolves with whether a person answers yes. */
  async ask (question: string): Promise<boolean> {
    const { stdin } = this.#streams
    if (stdin === undefined) return false
    this.#drawStatus('')
    this.#err.write(`${printable(question)} [y/N] `)
    const lines = createInterface({ input: stdin, terminal: false })
    const { value = '' } = await lines[Symbol.asyncIterator]().next()
    lines.close()
    return /^y(es)?$/i.test(value.trim())
  }

  /** For people, beside the result. */
  note (text: string): void {
    this.#drawStatus('')
    this.#err.write(`${printable(text)}\n`)
  }

  /** A bar, on a terminal, until something else is told. `share` is from 0 to 1. */
  progress (what: string, share: number): void {
    if (this.#err.isTTY !== true) return
    // A line that is broken in two cannot be taken back.
    const room = (this.#err.columns || Infinity) - `${what} [] 100 % `.length
    const width = Math.max(0, Math.min(BAR_WIDTH, room))
    const filled = Math.round(width * share)
    this.#drawStatus(
      `${printableInLine(what)} [${'#'.repeat(filled)}${'-'.repeat(width - filled)}] ${Math.floor(100 * share)} %`
    )
  }

  /** Like `progress()`, where the total is not known. */
  count (text: () => string): void {
    if (this.#err.isTTY !== true || performance.now() - this.#countedAt < COUNTER_MS) return
    this.#countedAt = performance.now()
    this.#drawStatus(printableInLine(text()).slice(0, (this.#err.columns || Infinity) - 1))
  }

  /** Takes the bar or the counter away. */
  end (): void { this.#drawStatus('') }

  #drawStatus (bar: string): void {
    if (bar === this.#bar) return
    this.#bar = bar
    // To the beginning of the line, and away with what is there.
    this.#err.write(`\r\u001b[K${bar}`)
  }
}
