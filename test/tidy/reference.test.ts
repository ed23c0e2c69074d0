import { readFileSync } from 'node:fs'
import test from 'tape'
import { commands } from '../../bin/commands.ts'
import { markdownOf } from '../../scripts/reference/markdown.ts'
import { currentPages, regenerated } from '../../scripts/reference/pages.ts'

const timeout = 60_000

test('the generated parts of the reference are those of the source', { timeout }, async (t) => {
  const pages = await currentPages()
  t.ok(pages.has('docs/reference/commands.md'), 'there are pages')
  for (const [path, text] of pages) {
    t.ok(text === readFileSync(path, 'utf8'), `${path} is up to date, or else run: npm run reference`)
  }
})

test('the reference has the help of each command', { timeout }, async (t) => {
  const page = readFileSync('docs/reference/commands.md', 'utf8')
  t.deepEqual(Object.keys(commands).filter(name => !page.includes(`## \`${name}\`\n\n<!-- generated: command ${name} -->`)), [])
})

test('a region gets a heading for each member, with its comment, type and default', { timeout }, async (t) => {
  const page = (region: string) => `## Options\n\n<!-- generated: lib/config/options.ts AutopilotOptions a. -->\n${region}<!-- end -->\n`
  const text = await regenerated(page('stale\n'))
  t.match(text, /^## Options\n\n<!--.*-->\n\n### `a\.members`\n\nThe normal cluster size.*\n\nType: `number`\. Required\.\n\n### `a\.deadAfterMs`\n/)
  t.match(text, /\n\nType: `number`\. Default: 600.000\.\n\n<!-- end -->\n$/)
  t.equal(await regenerated(text), text, 'a second run changes nothing')
})

test('a comment links to the heading that it names, which must exist', { timeout }, async (t) => {
  t.equal(markdownOf('LEVEL_TIMEOUT: see docs/guarantees.md#outcomes.'), '`LEVEL_TIMEOUT`: see [Outcomes](../guarantees.md#outcomes).')
  t.throws(() => markdownOf(['docs/guarantees.md', 'nothing'].join('#')), /does not exist/)
})
