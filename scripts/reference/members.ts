/** The members of an interface, from their doc comments. The file is only parsed, so no type check slows this down. */
import { readFileSync } from 'node:fs'
import ts from 'typescript'
import type { Section } from './markdown.ts'
import { markdownOf } from './markdown.ts'

/**
 * One section for each member that the interface itself declares. A member without a comment shares the section of the
 * one before it, like `lt` after `gt`.
 */
export function memberSections (file: string, type: string, prefix: string): Section[] {
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest, true)
  const declaration = source.statements.filter(ts.isInterfaceDeclaration).find(({ name }) => name.text === type)
  if (declaration === undefined) throw new Error(`${file} has no interface ${type}`)

  const groups: Array<{ comment: string, members: ts.TypeElement[] }> = []
  for (const member of declaration.members) {
    const comment = commentOf(member)
    const last = groups.at(-1)
    if (comment !== undefined) groups.push({ comment, members: [member] })
    else if (last !== undefined) last.members.push(member)
    else throw new Error(`The first member of ${type} in ${file} has no doc comment`)
  }
  return groups.filter(({ comment }) => !/^@internal\b/m.test(comment)).map(({ comment, members }) => ({
    title: [...new Set(members.map(member => `\`${prefix}${nameOf(member)}\``))].join(', '),
    body: bodyOf(comment, members)
  }))
}

function commentOf (member: ts.TypeElement): string | undefined {
  return ts.getJSDocCommentsAndTags(member).find(ts.isJSDoc)?.getText()
    .replace(/^\/\*\*|\*\/$/g, '').replace(/^ *\* ?/gm, '').trim()
}

function nameOf (member: ts.TypeElement): string {
  const name = member.name?.getText() ?? ''
  if (!ts.isMethodSignature(member)) return name
  return `${name}(${member.parameters.map(({ name }) => name.getText()).join(', ')})`
}

/** The paragraphs of the comment, then the type and the default, then the examples. */
function bodyOf (comment: string, members: readonly ts.TypeElement[]): string {
  const [text = '', ...tags] = `\n${comment}`.split(/\n(?=@\w)/)
  const valuesOf = (tag: string): string[] =>
    tags.filter(text => text.startsWith(tag)).map(text => text.slice(tag.length).trim())
  const facts = [
    ...typesOf(members),
    ...valuesOf('@defaultValue').map(value => `Default: ${markdownOf(unwrapped(value))}.`)
  ]
  const examples = valuesOf('@example').map(code => `\`\`\`js\n${code}\n\`\`\``)
  return [markdownOf(unwrapped(text)), facts.join(' '), ...examples].filter(part => part !== '').join('\n\n')
}

/** Joins the lines of each paragraph and list item. */
function unwrapped (text: string): string {
  return text.trim().replace(/(?<!\n)\n(?!\n|- ) */g, ' ')
}

/** Nothing for methods, or for a type that only its declaration explains, such as `Options['peers']`. */
function typesOf (members: readonly ts.TypeElement[]): string[] {
  const properties = members.filter(ts.isPropertySignature)
  const types = new Set(properties.map(({ type }) => type?.getText().replace(/\s+/g, ' ').replace(/ \| undefined$/, '')))
  const [type = ''] = types
  const isPlain = types.size === 1 && type !== '' && !/\['|\bany\b|\bunknown\b|^[A-Z]$/.test(type) && type.length <= 60
  // A `readonly` member, or a member of a report, is a field of a result, which nobody has to pass.
  const isReport = properties.some(({ parent }) =>
    ts.isInterfaceDeclaration(parent) && parent.name.text.endsWith('Report'))
  const isRequired = !isReport &&
    properties.some(({ questionToken, modifiers }) => !questionToken && !modifiers?.length)
  return [...isPlain ? [`Type: \`${type.replace(/^\((.* => .*)\)$/, '$1')}\`.`] : [], ...isRequired ? ['Required.'] : []]
}
