import { existsSync, readFileSync } from 'node:fs'
import { relative } from 'node:path/posix'

export const FOLDER = 'docs/reference'

export interface Section {
  readonly title: string
  readonly body: string
}

export interface Heading {
  readonly level: number
  readonly title: string
  /** As GitHub makes it. */
  readonly anchor: string
}

export function headingsOf (page: string): Heading[] {
  return [...page.replace(/```.*?```/gs, '').matchAll(/^(#+) (.*)$/gm)].map(([, marks = '', title = '']) => ({
    level: marks.length,
    title,
    anchor: title.toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-')
  }))
}

/** Turns each path of a page, with or without an anchor, into a link with that title. Marks error codes as code. */
export function markdownOf (comment: string): string {
  return comment
    .replace(/`?\b((?:docs|spec|examples)\/[\w/-]+\.md)(?:#([\w-]+))?`?/g, (_, path, anchor) => linkTo(path, anchor))
    .replace(/(?<![`\w])LEVEL_[A-Z_]*[A-Z]/g, '`$&`')
}

function linkTo (path: string, anchor: string | undefined): string {
  const fragment = anchor === undefined ? '' : `#${anchor}`
  const headings = existsSync(path) ? headingsOf(readFileSync(path, 'utf8')) : []
  const heading = headings.find(heading => anchor === undefined || heading.anchor === anchor)
  if (heading === undefined) throw new Error(`A doc comment names ${path}${fragment}, which does not exist`)
  return `[${heading.title}](${relative(FOLDER, path)}${fragment})`
}
