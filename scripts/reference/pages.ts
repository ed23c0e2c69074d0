/**
 * A page of the reference is written by hand, except for its regions from `<!-- generated: SOURCE -->` to
 * `<!-- end -->`. SOURCE is `command NAME`, or `FILE TYPE [PREFIX]` for the members of an interface.
 */
import { readFileSync } from 'node:fs'
import { listSources } from '../../test/support/list-sources.ts'
import { commandText } from './commands.ts'
import { FOLDER, headingsOf } from './markdown.ts'
import { memberSections } from './members.ts'

const REGION = /(^<!-- generated: .*? -->\n.*?^<!-- end -->$)/ms

/** The text that each page should have, by its path. */
export async function currentPages (): Promise<Map<string, string>> {
  const pages = new Map<string, string>()
  for (const name of listSources(FOLDER).filter(name => name.endsWith('.md'))) {
    const path = `${FOLDER}/${name}`
    pages.set(path, await regenerated(readFileSync(path, 'utf8')))
  }
  return pages
}

/** The sections of a region are one level below the last handwritten heading before it. */
export async function regenerated (page: string): Promise<string> {
  let level = 1
  let text = ''
  for (const part of page.split(REGION)) {
    const [marker, source] = /^<!-- generated: (.*?) -->/.exec(part) ?? []
    if (source === undefined) {
      level = headingsOf(part).at(-1)?.level ?? level
      text += part
    } else {
      text += `${marker}\n\n${await textOf(source, level + 1)}\n\n<!-- end -->`
    }
  }
  return text
}

async function textOf (source: string, level: number): Promise<string> {
  if (source.startsWith('command ')) return await commandText(source.slice('command '.length))
  const [file = '', type = '', prefix = ''] = source.split(' ')
  const sections = memberSections(file, type, prefix)
  return sections.map(({ title, body }) => `${'#'.repeat(level)} ${title}\n\n${body}`).join('\n\n')
}
