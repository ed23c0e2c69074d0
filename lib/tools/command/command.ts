import { unrefTimer } from '../../base/env.ts'
import { parseDuration } from '../../base/duration.ts'
import { quoted } from '../../base/quoted.ts'
import type { Output } from './output.ts'

/** `--name`, or `--name VALUE` if it takes a value. */
export interface Option {
  /** What the value is, for people: `'DIR'`. */
  readonly value?: string
  /** It may be given several times. */
  readonly many?: true
  /** Giving it twice is a mistake. By default, the last one counts. */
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

/** One of `npx quorum-level`. */
export interface Command<O extends Options = any> {
  /** For the list of all commands. */
  readonly summary: string
  /** What else its own help says. */
  readonly notes?: string
  /** What stands behind its name: `'URL…'`. A word in brackets may be left out, and `…` stands for more of them. */
  readonly words: string
  readonly options: O
  /** Whether `-1` is a word or the value of an option, and needs no `--` before it. */
  readonly takesNegativeNumbers?: boolean
  /** For people, with what they do. */
  readonly examples: ReadonlyArray<readonly [command: string, what: string]>
  /**
   * Resolves with whether all is well: the exit code is 0 then, and else 1. An error is told in one line, and the exit
   * code is 2.
   */
  readonly run: (words: readonly string[], options: ParsedOptions<O>, output: Output) => Promise<boolean>
  /** With `--json`, tells the error that ends it, in place of the plain line. */
  readonly report?: (message: string, code: string | undefined, output: Output) => void
}

/** Gives the options that `run` gets their types. */
export function command<const O extends Options> (command: Command<O>): Command<O> {
  return command
}

/** The command line is wrong. */
export class UsageError extends Error {}

/** What became of a change that has failed. `partial`: some of its writes were made, and the others were not. */
export type Outcome = 'aborted' | 'partial' | 'unknown'

/** An admin command has failed. If it was to change something, `outcome` says whether it has. */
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

/** The value of an option that counts something; undefined if it is not given. */
export function wholeNumberOf (name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (!/^[1-9]\d{0,14}$/.test(text)) throw new UsageError(`--${name} takes a whole number from 1, not '${text}'`)
  return Number(text)
}

/** The milliseconds of an option that is a duration; undefined if it is not given. */
export function durationOf (name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const ms = parseDuration(text)
  if (Number.isSafeInteger(ms) && ms >= 1) return ms
  throw new UsageError(`--${name} takes a time with its unit, like 90s, 15m, 1h30m, 30d or 8w, not ${quoted(text)}`)
}

/** npm passes on the signal that the terminal has already sent. */
const SIGNAL_DEBOUNCE_MS = 500

/**
 * For a command that has to end in order: aborts on SIGINT or SIGTERM. The same signal again ends the process at once.
 */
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

/** Commands by name, in the order of the help text. Each is loaded when it is needed. */
export type Commands = Readonly<Record<string, () => Promise<Command>>>
