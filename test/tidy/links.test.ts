import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import test from 'tape'
import { listFiles } from './source.ts'

const timeout = 30_000

/** The anchors of a page, as GitHub makes them of its headings. */
function anchorsOf (path: string): Set<string> {
  const text = readFileSync(path, 'utf8').replace(/```.*?```/gs, '')
  const headings = [...text.matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => heading)
  return new Set(headings.map((heading) => heading.toLowerCase().replace(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-')))
}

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

test('the links of the manual and the spec work in the npm package', { timeout }, async (t) => {
  const { files } = JSON.parse(readFileSync('package.json', 'utf8')) as { files: string[] }
  const patterns = ['README.md', 'LICENSE', ...files].map((file) => new RegExp(`^${file.replaceAll('*', '[^/]*')}(/|$)`))
  const isPacked = (path: string): boolean => patterns.some((pattern) => pattern.test(path))
  // The README also points at the guide for contributors, which only the repository has.
  const pages = listFiles('.').filter((path) => path.endsWith('.md') && isPacked(path) && path !== 'README.md')
  t.ok(pages.includes('docs/api.md') && pages.includes('spec/wire.md'), 'there are pages')
  for (const page of pages) {
    const text = readFileSync(page, 'utf8').replace(/```.*?```/gs, '')
    for (const [, path = ''] of text.matchAll(/\]\((?!\w+:)([^)#]+)/g)) {
      if (!isPacked(join(dirname(page), path))) t.fail(`${page} links to ${path}, which is not in the package`)
    }
  }
})

test('docs/api.md lists every entry point', { timeout }, async (t) => {
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as { exports: Record<string, unknown> }
  const listed = [...readFileSync('docs/api.md', 'utf8').matchAll(/^\| `quorum-level([\w/-]*)` \|/gm)]
  t.deepEqual(
    listed.map(([, subpath = '']) => `.${subpath}`).sort(),
    Object.keys(exports).filter((subpath) => subpath !== './package.json').sort()
  )
})
