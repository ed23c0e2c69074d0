/**
 * A plain `.ci/run` has a test of each option, flag and entry point. This check reads the text of the tests that it runs,
 * so it shows that a name is used there, but not how well, or with which call or command.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import test from 'tape'
import ts from 'typescript'
import { commands } from '../../bin/commands.ts'
import { isInCiSelection, isNarrowedInCi, recordedOf } from '../../scripts/test/ci-selection.ts'
import { isInQuickTier } from '../../scripts/test/tiers.ts'
import { entryPoints } from '../support/entry-points.ts'
import { listOptionCalls } from '../support/option-calls.ts'
import { listFiles } from './source.ts'

const timeout = 60_000
const advice = 'use each in a quick test, or add its test to alwaysSelected in scripts/test/ci-selection.ts'

/** These list names for all calls alike, and test none of them. */
const catalogs = ['test/unit/base/option-rule.test.ts', 'test/support/whole-api.ts']

/** The options that `listen()` passes on to Node.js. */
const ofNode = ['backlog', 'exclusive', 'ipv6Only', 'readableAll', 'reusePort', 'writableAll']

/** The text of a file without its comments. */
function codeOf (file: string): string {
  return readFileSync(file, 'utf8').replace(/^\s*(?:\/\/|\/?\*).*| \/\/ .*/gm, '')
}

/** The code of a file, without the tests that a plain run skips. */
function runningTextOf (file: string): string {
  const text = codeOf(file)
  if (isInQuickTier(file) || !isNarrowedInCi(file)) return text
  const { titles = [] } = recordedOf(file)
  const isSkipped = (statement: ts.Statement): boolean => {
    const call = ts.isExpressionStatement(statement) && ts.isCallExpression(statement.expression) ? statement.expression : undefined
    const [title] = call?.arguments ?? []
    return title !== undefined && ts.isStringLiteral(title) && !titles.includes(title.text)
  }
  const tree = ts.createSourceFile(file, text, ts.ScriptTarget.Latest)
  return tree.statements.filter(statement => !isSkipped(statement)).map(statement => statement.getText(tree)).join('\n')
}

/** The tests of a plain run, and the helpers that they import. */
function selectedTexts (): Map<string, string> {
  const files = listFiles('test').filter(file => file.endsWith('.test.ts') && !file.startsWith('test/tidy/'))
  const texts = new Map(files.filter(file => isInQuickTier(file) || isInCiSelection(file)).map(file => [file, runningTextOf(file)]))
  for (const file of catalogs) texts.delete(file)
  for (const [file, text] of texts) {
    for (const path of importsIn(file, text)) {
      const isHelper = path.startsWith('test/') && !path.startsWith('test/sim/mutants/') && !catalogs.includes(path)
      if (isHelper && !texts.has(path)) texts.set(path, codeOf(path))
    }
  }
  return texts
}

function importsIn (file: string, text: string): string[] {
  return [...text.matchAll(/^(?:import (?!type ).*|\} )from '(\.[^']*\.ts)'$/gm)].map(([, path]) => join(dirname(file), path!))
}

const texts = selectedTexts()
const wordsLike = (pattern: RegExp) => new Set([...texts.values()].flatMap(text => text.match(pattern) ?? []))
const usedFlags = wordsLike(/--[a-z][\w-]*/g)
/** The names of properties in object literals, also those of methods and shorthands. */
const usedOptions = wordsLike(/(?<=[{,]\s*(?:async )?)\w+(?=:|,| \(|\s*\})/g)

test('a plain run of CI uses each option', { timeout }, async (t) => {
  const options = [...listOptionCalls()].flatMap(([title, { names }]) => [...names].map(name => ({ title, name })))
  t.ok(options.length > 500, `${options.length} options`)
  t.same(options.filter(({ name }) => !usedOptions.has(name) && !ofNode.includes(name)).map(({ title, name }) => `${title}: ${name}`), [], advice)
})

test('a plain run of CI uses each flag', { timeout }, async (t) => {
  const loaded = await Promise.all(Object.entries(commands).map(async ([name, load]) => ({ name, ...await load() })))
  const flags = loaded.flatMap(({ name, options }) => Object.keys(options).map(flag => ({ name, flag: `--${flag}` })))
  t.ok(flags.length > 100, `${flags.length} flags`)
  t.same(flags.filter(({ flag }) => !usedFlags.has(flag)).map(({ name, flag }) => `${name} ${flag}`), [], advice)
})

test('a plain run of CI imports each entry point', { timeout }, async (t) => {
  const imported = new Set([...texts].flatMap(([file, text]) => importsIn(file, text)))
  const isNamed = (name: string): boolean => [...texts.values()].some(text => text.includes(`from '${name}'`))
  const entries = [...entryPoints('.')]
  t.ok(entries.length > 20, `${entries.length} entry points`)
  t.same(entries.filter(([name, file]) => !imported.has(join(file)) && !isNamed(name)).map(([name]) => name), [], advice)
})
