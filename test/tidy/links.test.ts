import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import test from 'tape'
import { headingsOf } from '../../scripts/reference/markdown.ts'
import { listSources } from '../support/list-sources.ts'
import { listFiles } from './source.ts'

const timeout = 30_000

const headingsAt = (path: string) => headingsOf(readFileSync(path, 'utf8'))
const anchorsOf = (path: string) => new Set(headingsAt(path).map(({ anchor }) => anchor))

test('every link of the documentation leads to a file, and to a heading there', { timeout }, async (t) => {
  const pages = listFiles('.').filter((path) => path.endsWith('.md'))
  t.ok(pages.includes('README.md') && pages.includes('docs/reference/errors.md'), 'there are pages')
  for (const page of pages) {
    const text = readFileSync(page, 'utf8').replace(/```.*?```/gs, '')
    for (const [, path = '', anchor] of text.matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)) {
      const target = path === '' ? page : join(dirname(page), path)
      if (!existsSync(target)) t.fail(`${page} links to ${target}`)
      else if (anchor !== undefined && !anchorsOf(target).has(anchor)) t.fail(`${page} links to ${target}#${anchor}`)
    }
  }
})

test('every file that the documentation names is there', { timeout }, async (t) => {
  const names = listFiles('.').filter((path) => path.endsWith('.md')).flatMap((page) =>
    [...readFileSync(page, 'utf8').matchAll(/`((?:lib|test|spec|scripts|examples|docs)\/[\w./-]+)`/g)].map(([, path = '']) => ({ page, path })))
  t.ok(names.length > 50, 'there are names')
  for (const { page, path } of names) if (!existsSync(path)) t.fail(`${page} names ${path}`)
})

test('every page that a message, alert rule or comment names is there, with its heading', { timeout }, async (t) => {
  const paths = listFiles('.').filter((path) => !path.startsWith('test/fixtures/') && /\.([cm]?[jt]sx?|ya?ml|service|html|conf|sh)$|Dockerfile$|^\.ci\/run$/.test(path))
  // A heading is an anchor, or stands in quotes before or after the page.
  const mention = /(?:"([^"]{1,60})" (?:in|of) )?`?(?<![\w/])((?:(?:docs|spec|examples|test)\/[\w/-]+|UPGRADING|CHANGELOG|CONTRIBUTING)\.md)(?:#([\w-]+))?`?(?:, "([^"]+)")?/g
  let count = 0
  for (const path of paths) {
    const text = readFileSync(path, 'utf8').replace(/\n *(\*|\/\/|#) */g, ' ')
    for (const [, before, page = '', anchor, after] of text.matchAll(mention)) {
      const title = before ?? after
      count++
      if (!existsSync(page)) t.fail(`${path} names ${page}`)
      else if (anchor !== undefined && !anchorsOf(page).has(anchor)) t.fail(`${path} names ${page}#${anchor}`)
      else if (title !== undefined && !headingsAt(page).some((heading) => heading.title === title)) t.fail(`${path} names "${title}" in ${page}`)
    }
  }
  t.ok(count > 200, `${count} pages are named`)
})

test('the contents of the guide, the reference and the spec list each of their pages', { timeout }, async (t) => {
  for (const folder of ['docs', 'docs/reference', 'spec']) {
    const contents = readFileSync(`${folder}/README.md`, 'utf8')
    const pages = listSources(folder).filter((name) => name.endsWith('.md') && name !== 'README.md')
    t.deepEqual(pages.filter((name) => !contents.includes(`](${name}`)), [], folder)
  }
})

test('the links of the manual and the spec work in the npm package', { timeout }, async (t) => {
  const { files } = JSON.parse(readFileSync('package.json', 'utf8')) as { files: string[] }
  const patterns = ['README.md', 'LICENSE', ...files].map((file) => new RegExp(`^${file.replaceAll('*', '[^/]*')}(/|$)`))
  const isPacked = (path: string): boolean => patterns.some((pattern) => pattern.test(path))
  // The README also points at the guide for contributors, which only the repository has.
  const pages = listFiles('.').filter((path) => path.endsWith('.md') && isPacked(path) && path !== 'README.md')
  t.ok(pages.includes('docs/README.md') && pages.includes('spec/wire.md'), 'there are pages')
  for (const page of pages) {
    const text = readFileSync(page, 'utf8').replace(/```.*?```/gs, '')
    for (const [, path = ''] of text.matchAll(/\]\((?!\w+:)([^)#]+)/g)) {
      if (!isPacked(join(dirname(page), path))) t.fail(`${page} links to ${path}, which is not in the package`)
    }
  }
})

test('docs/reference/README.md lists every entry point', { timeout }, async (t) => {
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as { exports: Record<string, unknown> }
  const listed = [...readFileSync('docs/reference/README.md', 'utf8').matchAll(/^\| `quorum-level([\w/-]*)` \|/gm)]
  t.deepEqual(
    listed.map(([, subpath = '']) => `.${subpath}`).sort(),
    Object.keys(exports).filter((subpath) => subpath !== './package.json').sort()
  )
})
