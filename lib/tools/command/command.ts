import { unrefTimer } from '../../base/env.ts'
import { parseDuration } from '../../base/duration.ts'
import { quoted } from '../../base/quoted.ts'
import type { Output } from './output.ts'

/** `--name`, or `--name VALUE` if it takes a value. */
export interface Option {
  /** The placeholder in the help, like `'DIR'`. */
  readonly value?: string
  /** Whether the option is repeatable. */
  readonly many?: true
  /** Whether repeating the option is an error. By default, the last one counts. */
  readonly once?: true
  readonly what: string
}

export type Options = Readonly<Record<string, Option>>

/** A flag is true or false; a value that is not given is undefined, or an empty list. */
export type ParsedOptions<O extends Options> = {
  readonly [Name in keyof O]: O[Name] extends { many: true }
    ? readonly string[]
    : O[Name] extends { value: string } ? string | undefined : boolean
}

/** A subcommand of `quorum-level`. */
export interface Command<O extends Options = any> {
  /** Shown in the list of commands. */
  readonly summary: string
  /** Extra text for the command's `--help`. */
  readonly notes?: string
  /** The positional arguments, like `'URL…'`. Brackets mean optional, and `…` means repeatable. */
  readonly words: string
  /** Explains `words` when too few or too many are given. */
  readonly wordsHint?: string
  readonly options: O
  /** Whether `-1` is accepted as an argument without a preceding `--`. */
  readonly takesNegativeNumbers?: boolean
  /** Whether all that follows `--` is another program's command line, which `run` gets as `program`. */
  readonly takesProgram?: boolean
  readonly examples: ReadonlyArray<readonly [command: string, what: string]>
  /** Resolves with true for exit code 0, false for 1, or the code. A rejection is printed, and gives exit code 2. */
  readonly run: (
    words: readonly string[], options: ParsedOptions<O>, output: Output, program: readonly string[]
  ) => Promise<boolean | number>
  /** Prints a fatal error under `--json`, replacing the plain message. */
  readonly report?: (message: string, code: string | undefined, output: Output) => void
}

/** Infers the types of the options that `run` receives. */
export function command<const O extends Options> (command: Command<O>): Command<O> {
  return command
}

export class UsageError extends Error {}

/** The outcome of a failed change. `partial`: only some writes were made. */
export type Outcome = 'aborted' | 'partial' | 'unknown'

/** An admin command's failure. For mutating commands, `outcome` says whether anything changed. */
export class AdminError extends Error {
  override readonly name = 'AdminError'
  readonly code: string | undefined
  readonly outcome: Outcome | undefined

  constructor ({ message, code, outcome }: Pick<Error, 'message'> & Partial<Pick<AdminError, 'code' | 'outcome'>>) {
    super(message)
    this.code = code
    this.outcome = outcome
  }
}

/** Parses a positive integer option, if given. */
export function wholeNumberOf (name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (!/^[1-9]\d{0,14}$/.test(text)) throw new UsageError(`--${name} takes a whole number from 1, not '${text}'`)
  return Number(text)
}

/** Whether an option's value is `off`, in any case. */
export function isOff (text: string): boolean { return text.trim().toLowerCase() === 'off' }

/** Parses a duration option into milliseconds, if given. `others` names what else the option takes. */
export function durationOf (name: string, text: string | undefined, others = ''): number | undefined {
  if (text === undefined) return undefined
  const ms = parseDuration(text)
  if (Number.isSafeInteger(ms) && ms >= 1) return ms
  const forms = `${others && `${others}, or `}a time with its unit, like 90s, 15m, 1h30m, 30d or 8w`
  throw new UsageError(`--${name} takes ${forms}, not ${quoted(text)}`)
}

/** Repeats are ignored this long, because npm forwards a signal that the terminal already sent. */
const SIGNAL_DEBOUNCE_MS = 500

/** Aborts on SIGINT or SIGTERM, for a graceful shutdown. Repeating the signal ends the process immediately. */
export function shutdownSignal (): AbortSignal {
  const controller = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    const onSignal = (): void => {
      controller.abort()
      unrefTimer(setTimeout(() => { process.off(signal, onSignal) }, SIGNAL_DEBOUNCE_MS))
    }
    process.on(signal, onSignal)
  }
  return controller.signal
}

/** Like `shutdownSignal()`, for a command that may be meant to outlive its terminal. */
export function daemonSignal (): AbortSignal {
  // Ignore SIGHUP without a terminal: nohup does that too, but Node.js undoes it.
  if (process.stdout.isTTY !== true && process.stdin.isTTY !== true) process.on('SIGHUP', () => {})
  return shutdownSignal()
}

/** Commands by name, in the order of the help text. Each is loaded when needed, and listed under its `group`. */
export type Commands = Readonly<Record<string, { (): Promise<Command>, readonly group?: string }>>
