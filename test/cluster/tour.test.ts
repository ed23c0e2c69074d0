/** The tour of `npm start`, with real processes. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { programs } from '../support/cluster/programs.ts'
import { tempDirectory } from '../support/toolkit.ts'
import { npmStart, Prompt, runPrompt } from './run-prompt.ts'

const timeout = 120_000
/** A slow machine shall not fail a test. */
const patient = ['--write-timeout', '60000', '--read-timeout', '60000']
const passed = 'tour: every step passed'

test('with no input, npm start prints the tour of docs/tutorial.md', { timeout }, async (t) => {
  const [, shown = ''] = /Type `tour`.*?```\n(.*?)\n```/s.exec(readFileSync('docs/tutorial.md', 'utf8')) ?? []
  const { code, lines, stderr } = await runPrompt(await tempDirectory(t), patient, [], npmStart)

  // Any node may be the coordinator.
  const comparable = (line: string): string => line.replace(/\b[abc]\b/, 'NODE').replace(/ after \d+\.\d s$/, '')
  t.same(lines.map(comparable), shown.split('\n').map(comparable))
  t.notOk(/^[abc]: /m.test(stderr), 'the events of the nodes are left out')
  t.is(code, 0, stderr)
})

test('the tour kills the coordinator, and leaves the data as they were', { timeout }, async (t) => {
  // The long timeout keeps a busy machine from electing another between `status` and `tour`.
  const { code, lines, stderr } = await runPrompt(await tempDirectory(t), [...patient, '--failure-timeout', '5000'], [
    'put a greeting mine', 'status', 'tour', 'scan b'
  ])
  const [head = [], row = []] = lines.slice(1, 3).map((line) => line.split(/ {2,}/))
  t.ok(lines.includes(`  kill ${row[head.indexOf('coordinator')]}: killed`), lines.join('\n'))
  t.same(lines.slice(-3), [passed, '  greeting mine', 'scan b: 1 entry'])
  t.is(code, 0, stderr)
})

for (const [options, line] of [
  [['--nodes', '1'], 'Write again'],
  [['--min-consensus', '2'], 'Write again'],
  [['--sites'], '  get a monday: skiing'],
  [['--sites', '--nodes', '1'], 'Write again']
] as const) {
  test(`the tour fits ${options.join(' ')}, and blank lines are no input`, { timeout }, async (t) => {
    const { code, lines, stderr } = await runPrompt(await tempDirectory(t), [...patient, ...options], ['', ' \r'])
    t.ok(lines.includes(line), lines.join('\n'))
    t.is(lines.at(-1), passed)
    t.is(code, 0, stderr)
  })
}

test('a script plays no tour unless it asks, and a tour needs every node', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const comment = await runPrompt(folder, [], ['# nothing to do'])
  t.same([comment.code, comment.lines], [0, []])

  const { code, lines } = await runPrompt(folder, [], ['kill c', 'tour'])
  t.same(lines, ['kill c: killed', 'line 2: tour: it needs every node, and c is down: "start c"'])
  t.is(code, 1)
})

test('a step that fails ends the tour with exit code 1', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const first = await runPrompt(folder, patient, ['put a x 1', 'check'])
  t.is(first.code, 0, first.stderr)
  // Each replica gets its own value. With a majority, the scrub after the start could repair the difference first.
  for (const name of ['b', 'c']) {
    const db = new ClassicLevel(join(folder, name))
    await db.put('x', `changed on ${name}, behind the back of the cluster`)
    await db.close()
  }

  const { code, lines, stderr } = await runPrompt(folder, patient, [])
  t.is(lines.at(-1), 'tour: failed: "check" did not succeed', lines.join('\n'))
  t.match(stderr, /^[abc]: ready/m, 'the events of the nodes help to explain it')
  t.is(code, 1)
})

test('quorum-level demo plays the tour only when it is asked to', { timeout }, async (t) => {
  const compiled = programs({ command: 'bin/quorum-level.ts', node: 'examples/cluster/node.ts' })
  const demo = [process.execPath, join(compiled, 'command.js'), 'demo']
  const folder = await tempDirectory(t)

  const silent = await runPrompt(folder, ['--nodes', '1'], [], demo)
  t.same([silent.code, silent.lines], [0, []], silent.stderr)
  const asked = await runPrompt(folder, [], ['tour'], demo)
  t.same([asked.code, asked.lines.at(-1)], [0, passed], asked.stderr)
})

test('the demo that npm start compiles serves the data page', { timeout }, async (t) => {
  const prompt = new Prompt(await tempDirectory(t), [...patient, '--nodes', '1'], npmStart)
  t.teardown(async () => { await prompt.end() })
  prompt.send('shop a')
  const url = (await prompt.line(/^shop a: /)).slice('shop a: '.length)
  const response = await fetch(url, { headers: { accept: 'text/html' } })
  t.is(response.status, 200)
  t.ok((await response.text()).includes('<script'))
})
