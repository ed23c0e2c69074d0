/** The commands, from the declarations that their `--help` prints. */
import { commands } from '../../bin/commands.ts'
import { nodeHelp } from '../../lib/tools/command/admin/client.ts'
import type { Command, Option } from '../../lib/tools/command/command.ts'
import { environmentHelp } from '../../lib/tools/command/folder.ts'

/** An option that so many commands have, with the same text, is described once. */
const SHARED_MIN = 6
/** These paragraphs are in the help of many commands, and appear once in the reference. */
const sharedArguments = [nodeHelp, environmentHelp]

/** The help of the command `wanted`, the `Shared arguments`, or the table of the `Shared options`. */
export async function commandText (wanted: string): Promise<string> {
  if (wanted === 'Shared arguments') return escaped(sharedArguments.join('\n\n'))
  const all = await Promise.all(Object.entries(commands).map(async ([name, load]) => ({ name, ...await load() })))
  const rows = all.flatMap(({ options }) => rowsOf(options))
  const shared = [...new Set(rows)].filter(row => rows.filter(other => other === row).length >= SHARED_MIN)
  if (wanted === 'Shared options') return tableOf(shared)
  const command = all.find(({ name }) => name === wanted)
  if (command === undefined) throw new Error(`There is no command ${wanted}`)
  return bodyOf(wanted, command, shared)
}

function bodyOf (name: string, { summary, notes = '', words, options, examples }: Command, shared: string[]): string {
  const rows = rowsOf(options)
  const own = rows.filter(row => !shared.includes(row))
  const others = rows.filter(row => shared.includes(row)).map(row => `\`${/--[\w-]+/.exec(row)?.[0]}\``)
  const links = sharedArguments.filter(text => notes.includes(text))
    .map(text => `[${text.split(' ')[0]}](#shared-arguments)`)
  return [
    `\`quorum-level ${`${name} ${words}`.trim()} [OPTIONS]\``,
    escaped(summary) + (links.length === 0 ? '' : ` See ${links.join(' and ')}.`),
    escaped(sharedArguments.reduce((rest, text) => rest.replace(text, ''), notes).trim()),
    own.length === 0 ? '' : tableOf(own),
    others.length === 0 ? '' : `[Shared options](#shared-options): ${others.join(', ')}.`,
    `\`\`\`sh\n${examples.map(([line, what]) => `# ${what}\nnpx quorum-level ${line}`).join('\n')}\n\`\`\``
  ].filter(part => part !== '').join('\n\n')
}

function rowsOf (options: Record<string, Option>): string[] {
  return Object.entries(options).map(([name, { value, what }]) => {
    const flag = `--${name}${value === undefined ? '' : ` ${value}`}`
    return `| \`${flag.replaceAll('|', '\\|')}\` | ${escaped(what)} |`
  })
}

function tableOf (rows: readonly string[]): string {
  return ['| option | |', '|---|---|', ...rows].join('\n')
}

/** Help is plain text, wrapped for a terminal. */
function escaped (text: string): string {
  return text.replace(/[\\`*<|[]/g, '\\$&').replace(/(?<!\n)\n(?!\n) */g, ' ')
}
