/** Each message of `adopt` and `run` that names a flag or a command is followed by a test in `cluster/run/advice`. */
import { dirname, join } from 'node:path/posix'
import test from 'tape'
import ts from 'typescript'
import { at, importsOf, listFiles, readSource, walk } from './source.ts'

const timeout = 30_000
const COMMANDS = 'lib/tools/command/program'
const NAMES_FLAG_OR_COMMAND = /(^|[\s'])--[a-z]|quorum-level (?!was\b)[a-z]|'(adopt|run|exec|export|restore|program)\b|\$\{flagOf/
/** The help of a command is no message. Its reference is generated from it. */
const HELP = new Set(['summary', 'notes', 'examples', 'what'])

/** The texts that name a flag or a command, but ask the reader for nothing. */
const NO_ADVICE = [
  '#!',
  'Whatever --local covers',
  '--require "',
  'quorum-level run: process',
  "once, for 'quorum-level exec'",
  "'quorum-level exec' may not reach this supervisor"
]

interface Message {
  readonly place: string
  readonly text: string
}

/** The files of `lib/run`, and those of the two commands. */
function sourcesOfMessages (): string[] {
  const paths = new Set([`${COMMANDS}/adopt.ts`, `${COMMANDS}/run.ts`])
  for (const path of paths) {
    for (const { name } of importsOf(readSource(path))) if (name.startsWith('./')) paths.add(join(dirname(path), name))
  }
  return [...paths, ...listFiles('lib/run').filter(path => path.endsWith('.ts'))]
}

/** The text of a string, a template or a sum of those. Each expression in it stays as it is written. */
function textOf (node: ts.Node): string | undefined {
  if (ts.isStringLiteralLike(node)) return node.text
  if (ts.isTemplateExpression(node)) {
    const spans = node.templateSpans.map(({ expression, literal }) => `\${${expression.getText()}}${literal.text}`)
    return node.head.text + spans.join('')
  }
  if (!ts.isBinaryExpression(node) || node.operatorToken.kind !== ts.SyntaxKind.PlusToken) return undefined
  const parts = [node.left, node.right].map(textOf)
  return parts.every(part => part === undefined) ? undefined : parts.join('')
}

function messagesIn (path: string): Message[] {
  const source = readSource(path)
  const messages: Message[] = []
  function visit (node: ts.Node): void {
    if (ts.isPropertyAssignment(node) && HELP.has(node.name.getText())) return
    const text = textOf(node)
    if (text === undefined) ts.forEachChild(node, visit)
    else if (text.split(' ').length > 2 && NAMES_FLAG_OR_COMMAND.test(text)) messages.push({ place: at(source, node), text })
  }
  visit(source.tree)
  return messages
}

/** The phrases by which the tests recognise a message: the arguments of `saying()`. */
function followedPhrases (): string[] {
  const phrases = new Set<string>()
  for (const path of listFiles('test/cluster/run/advice')) {
    walk(readSource(path).tree, node => {
      if (!ts.isCallExpression(node) || node.expression.getText() !== 'saying') return
      for (const argument of node.arguments) if (ts.isStringLiteralLike(argument)) phrases.add(argument.text)
    })
  }
  return [...phrases]
}

test('a test follows each message of adopt and run that names a flag or a command', { timeout }, async t => {
  const messages = sourcesOfMessages().flatMap(messagesIn)
  const phrases = [...followedPhrases(), ...NO_ADVICE]
  const named = (phrase: string): Message[] => messages.filter(({ text }) => text.includes(phrase))
  const unfollowed = messages.filter(({ text }) => !phrases.some(phrase => text.includes(phrase)))
  t.same(unfollowed.map(({ place, text }) => `${place} ${text}`), [], 'follow it in test/cluster/run/advice, with saying(PHRASE)')
  t.same(phrases.filter(phrase => named(phrase).length !== 1), [], 'each phrase belongs to exactly one message')
})
