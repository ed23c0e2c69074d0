/**
 * The command line. `run()` parses the arguments, loads a `Command` listed in `bin/commands.ts`, and turns its result
 * into an exit code. Commands print through `Output`. `admin/` calls running nodes, `serve/` runs one, `program/`
 * runs a Level program on one, and `sql/` queries tables.
 */
import { createRequire } from 'node:module'
import { parseArgs } from 'node:util'
import { hintFor } from '../../base/options.ts'
import { SetupError } from '../../run/setup-error.ts'
import type { AdminError, Command, Commands, ParsedOptions, Option, Options, Outcome } from './command.ts'
import { UsageError } from './command.ts'
import type { Streams } from './output.ts'
import { Output } from './output.ts'
import { wrap } from './text-table.ts'

const common: Options = {
  json: { what: 'print JSON, one value per line' },
  help: { what: 'show this help' }
}

const outcomes: Readonly<Record<Outcome, string>> = {
  aborted: 'Nothing was changed.',
  partial: 'The change was partly applied. The command can be repeated.',
  unknown: 'The outcome is unknown: the change may have been made, or may still be. Check before you continue.'
}

const HELP = ['--help', '-h', 'help']
const HELP_COLUMNS = 100

/** Runs a command line of `quorum-level`. Resolves with the exit code. */
export async function run (commands: Commands, typed: readonly string[], streams: Streams = process): Promise<number> {
  const [name = '--help', ...rest] = commandFirst(typed)
  // Plain text until the options are parsed.
  let output = new Output(false, streams)
  let report: Command['report']
  try {
    if (typed.length === 0) {
      // A script whose variable is empty must not take this for success.
      output.note(await overview(commands))
      return 2
    }
    if (HELP.includes(name)) {
      await output.print(null, await overview(commands))
      return 0
    }
    if (name === '--version' || name === '-v') {
      const { version } = createRequire(import.meta.url)('quorum-level/package.json') as { version: string }
      await output.print(version, version)
      return 0
    }
    const load = Object.hasOwn(commands, name) ? commands[name] : undefined
    if (load === undefined) {
      const names = Object.keys(commands)
      const hint = hintFor(name, names) || '.'
      throw new UsageError(`There is no command '${name}'${hint} Commands: ${names.join(', ')}`)
    }
    const command = await load()
    const program = command.takesProgram === true && rest.includes('--') ? rest.splice(rest.indexOf('--')).slice(1) : []
    // Detect `--json` before parsing, which may fail.
    if (rest.includes('--json')) report = command.report
    const { words, options: { json, help, ...options } } = parseArguments(name, command, rest)
    if (help === true) {
      await output.print(null, describe(name, command))
      return 0
    }
    checkWords(name, command, words)
    output = new Output(json === true, streams)
    const result = await command.run(words, options, output, program)
    return typeof result === 'number' ? result : Number(!result)
  } catch (error) {
    if (report !== undefined) {
      const { code } = error as { code?: unknown }
      report(messageOf(error as Error), typeof code === 'string' ? code : undefined, new Output(true, streams))
      return 2
    }
    // The `outcome` of any other error is that of one write, not of the command.
    const { message, code, outcome } = ((error as Error).name === 'AdminError' ? error : {}) as Partial<AdminError>
    // A script has to know whether it may have changed something.
    if (outcome !== undefined && output.isJson) await output.print({ error: { message, code, outcome } }, '')
    output.note(`quorum-level: ${messageOf(error as Error)}${outcome === undefined ? '' : `\n${outcomes[outcome]}`}`)
    return 2
  } finally {
    output.end()
  }
}

export function commandNameOf (typed: readonly string[]): string | undefined {
  return commandFirst(typed)[0]
}

/** Puts the command first: `--json verify DIR` is `verify DIR --json`, and `help verify` is `verify --help`. */
function commandFirst (typed: readonly string[]): readonly string[] {
  const at = typed.findIndex(word => word !== '--json' && !HELP.includes(word))
  if (at === -1) return []
  const [name = '', ...rest] = typed.slice(at)
  return [name, ...typed.slice(0, at).map(word => HELP.includes(word) ? '--help' : word), ...rest]
}

function parseArguments (
  name: string,
  command: Command,
  args: string[]
): { words: string[], options: ParsedOptions<any> } {
  const all = Object.entries<Option>({ ...command.options, ...common })
  const typeOf = ({ value }: Option): 'boolean' | 'string' => (value === undefined ? 'boolean' : 'string')
  const options = Object.fromEntries(all.map(([name, option]) => [name, { type: typeOf(option), multiple: true }]))
  try {
    const { values, positionals } = parseArgs({
      args: command.takesNegativeNumbers === true ? args.map(hideSign) : args,
      options: {
        ...options,
        help: { type: 'boolean', short: 'h', multiple: true },
        ...'yes' in options && { yes: { type: 'boolean', short: 'y', multiple: true } }
      },
      allowPositionals: true
    })
    const given = all.map(([option, { value, many, once }]) => {
      const list = ((values as Record<string, unknown[] | undefined>)[option] ?? []).map(showSign)
      if (once === true && list.length > 1) throw new Error(`Option '--${option}' can be given only once`)
      return [option, many === true ? list : value === undefined ? list.length > 0 : list.at(-1)]
    })
    const words = positionals.map(showSign)
    return { words, options: Object.fromEntries(given.filter(([, value]) => value !== undefined)) }
  } catch (error) {
    // Keep only the first sentence; the rest is about leading hyphens.
    const [message = ''] = (error as Error).message.split(/\.\s/)
    const hint = command.takesProgram === true && message.startsWith('Unknown option')
      ? "The program's command and its options go after --. "
      : /^Unknown option '-[^-]/.test(message) ? 'Put -- before words that begin with a hyphen. ' : ''
    const [, unknown = ''] = /^Unknown option '--(.*)'$/.exec(message) ?? []
    const meant = hintFor(unknown, Object.keys(options)).replace("'", "'--") || '.'
    throw new UsageError(`${message}${meant} ${hint}See 'quorum-level ${name} --help'`)
  }
}

/** Hides a negative number from `parseArgs()` behind a zero byte, which no real argument contains. */
function hideSign (word: string): string {
  return /^-\.?\d/.test(word) ? `\0${word}` : word
}

function showSign<Value> (value: Value): Value {
  return typeof value === 'string' && value.startsWith('\0-') ? value.slice(1) as Value : value
}

function checkWords (name: string, { words, wordsHint }: Command, given: readonly string[]): void {
  const wanted = words.split(' ').filter(word => word !== '')
  const least = wanted.filter(word => !word.startsWith('[')).length
  const most = words.includes('…') ? Infinity : wanted.length
  if (given.length >= least && given.length <= most) return
  const usage = `Usage: 'quorum-level ${name}${words === '' ? '' : ` ${words}`}'.`
  throw new UsageError([usage, wordsHint ?? [], `See 'quorum-level ${name} --help'`].flat().join(' '))
}

async function overview (commands: Commands): Promise<string> {
  const width = Math.max(...Object.keys(commands).map(name => name.length))
  const all = await Promise.all(Object.entries(commands).map(async ([name, load]) =>
    ({ group: load.group ?? 'Commands', row: [name.padEnd(width), (await load()).summary] as const })))
  const groups = [...new Set(all.map(({ group }) => group))]
    .map(title => `${title}:\n${columns(all.filter(({ group }) => group === title).map(({ row }) => row))}`)
  return `quorum-level COMMAND [ARGUMENTS] [OPTIONS]

${groups.join('\n\n')}

Run 'quorum-level COMMAND --help' for arguments, options and examples. Every command takes --json.
The exit code is 0 for success, 1 for a negative result, and 2 for an error or an unknown result.`
}

function describe (name: string, command: Command): string {
  const { summary, notes, words, options, examples, takesProgram } = command
  const listed = Object.entries<Option>({ ...options, ...common }).map(([option, { value, what }]) => {
    return [`--${option}${value === undefined ? '' : ` ${value}`}`, what] as const
  })
  return `quorum-level ${name} ${words === '' ? '' : `${words} `}[OPTIONS]${takesProgram === true ? ' -- COMMAND…' : ''}

${paragraphs(notes === undefined ? summary : `${summary}\n\n${notes}`)}

${columns(listed)}

Examples:

${examples.map(([example, what]) => `  # ${what}\n${shellLines(example)}`).join('\n\n')}`
}

function paragraphs (text: string): string {
  return text.split('\n\n').map(one => wrap(one.replace(/\n */g, ' '), HELP_COLUMNS).join('\n')).join('\n\n')
}

/** Breaks a long example before an option, with the shell's line continuation. */
function shellLines (example: string): string {
  const line = `  npx quorum-level ${example}`
  const at = line.length > HELP_COLUMNS ? line.lastIndexOf(' --', HELP_COLUMNS - 2) : -1
  return at === -1 ? line : `${line.slice(0, at)} \\\n   ${line.slice(at)}`
}

function columns (rows: ReadonlyArray<readonly [string, string]>): string {
  const width = Math.max(...rows.map(([left]) => left.length))
  return rows.flatMap(([left, right]) => wrap(right, HELP_COLUMNS - width - 4)
    .map((line, i) => `  ${(i === 0 ? left : '').padEnd(width)}  ${line}`)).join('\n')
}

function messageOf (error: Error): string {
  if (error instanceof UsageError || error instanceof SetupError) return error.message
  const { code } = error as { code?: unknown }
  return typeof code === 'string' && !error.message.includes(code) ? `${error.message} (${code})` : error.message
}
