import { once } from 'node:events'
import { fstatSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { printable, printableInLine, printableJson } from './printable.ts'

const BAR_WIDTH = 30
/** A counter is drawn at most this often. */
const COUNTER_MS = 100

type Stream = NodeJS.WritableStream & { readonly isTTY?: boolean, readonly columns?: number, readonly fd?: number }

export interface Streams {
  readonly stdout: Stream
  readonly stderr: Stream
  readonly stdin?: NodeJS.ReadableStream & { readonly isTTY?: boolean }
}

/** Prints a command's results, as text or JSON. */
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

  get isTerminal (): boolean { return this.#out.isTTY === true }

  /** Whether standard output is a file. If so, no other command of a pipeline shares the terminal. */
  get isFile (): boolean {
    // `bigint` avoids a Node.js bug: after a plain stat of a pipe, the next import resolves no symlinks, which pnpm
    // needs.
    return (this.#isFile ??= this.#out.fd !== undefined && fstatSync(this.#out.fd, { bigint: true }).isFile())
  }

  /** Standard input, which is opened on first access. */
  get input (): AsyncIterable<string | Uint8Array> | readonly never[] { return this.#streams.stdin ?? [] }

  /** Whether the user can be prompted. */
  get isInteractive (): boolean { return this.#streams.stdin?.isTTY === true && this.#err.isTTY === true }

  /** The terminal's width, or Infinity. */
  get columns (): number {
    // A terminal without a size, as in a container, reports 0.
    return this.#out.columns || Infinity
  }

  /** Prints `value` with `--json`, and otherwise `text`. Await it for backpressure. */
  async print (value: unknown, text: string): Promise<void> {
    this.#drawStatus('')
    await this.write(`${this.isJson ? printableJson(value) : printable(text)}\n`)
  }

  /** Writes data that the caller has already escaped, and waits for the stream to drain. */
  async write (data: string | Uint8Array): Promise<void> {
    if (this.isTerminal) this.#drawStatus('')
    if (this.isFile) this.#writeFile(data)
    else if (!this.#out.write(data)) await once(this.#out, 'drain')
  }

  /** Like `write()`, but waits until the operating system has the data, so writes are never merged. */
  async writeThrough (data: Uint8Array): Promise<void> {
    if (this.isFile) return this.#writeFile(data)
    const error = await new Promise<Error | null | undefined>(resolve => { this.#out.write(data, resolve) })
    if (error != null) throw error
  }

  /** Bypasses Node.js's file stream, which treats a short write, as on a full disk, as complete. */
  #writeFile (data: string | Uint8Array): void {
    try {
      writeFileSync(this.#out.fd as number, data)
    } catch (error) {
      // The error listener decides whether the process exits.
      this.#out.emit('error', error)
      throw error
    }
  }

  /** Passes another program's bytes to standard error, and waits until the system has them, or has refused them. */
  async writeError (data: Uint8Array): Promise<void> {
    await new Promise(resolve => { this.#err.write(data, resolve) })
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

  /** Prints to standard error. */
  note (text: string): void {
    this.#drawStatus('')
    this.#err.write(`${printable(text)}\n`)
  }

  /** Shows a progress bar on a terminal, until the next output. `share` is from 0 to 1. */
  progress (what: string, share: number): void {
    if (this.#err.isTTY !== true) return
    // The bar must fit, because a wrapped line cannot be erased.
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

  /** Erases the progress bar or counter. */
  end (): void { this.#drawStatus('') }

  #drawStatus (bar: string): void {
    if (bar === this.#bar) return
    this.#bar = bar
    // Erase the current line first.
    this.#err.write(`\r\u001b[K${bar}`)
  }
}
