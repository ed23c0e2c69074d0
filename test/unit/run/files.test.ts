/** Which paths need a flag, which flag, and how a pin stays small. */
import { join, resolve } from 'node:path'
import test from 'tape'
import { Layout } from '../../../lib/run/declarations.ts'
import { covers, kindOf } from '../../../lib/run/file-rules.ts'
import { FlagAdvice } from '../../../lib/run/flag-advice.ts'
import { withPath } from '../../../lib/run/pinned-paths.ts'
import { rulesOf } from '../../../lib/run/stray-files.ts'

const timeout = 30_000
const skip = process.platform === 'win32'

const layoutOf = (): Promise<Layout> => Layout.resolve([
  { kind: 'directory', name: 'index', path: '/srv-x/store/index' },
  { kind: 'folder', name: 'dbs', path: '/srv-x/cache/dbs' },
  { kind: 'directory', name: 'trial', path: '/tmp/trial-x/app/db' },
  { kind: 'file', name: 'a.log', path: '/srv-x/a.log' },
  { kind: 'file', name: 'key', path: '/srv-x/key' },
  { kind: 'local', name: '', path: '/srv-x/cache' },
  { kind: 'local', name: '', path: '/srv-x/*.log' }
], '/srv-x/node')

/** All texts of up to `length` of these letters. */
function texts (letters: string, length: number): string[] {
  return length === 0 ? [''] : ['', ...texts(letters, length - 1).flatMap(text => [...letters].map(letter => letter + text))]
}

test('the innermost declaration decides whether a path is free', { timeout, skip }, async t => {
  const rules = rulesOf(await layoutOf())
  const expected = {
    file: ['key', 'a.log'],
    local: [
      'b.log', 'cache/x', 'node/x', 'key~', '.key.tmp', 'key.123456789', 'key.tmp-4f', 'node_modules/.cache/x', 'node_modules/.vite-temp/x',
      '/run/x.pid', '/var/log/x', '/tmp/other/x'
    ],
    undeclared: [
      'logs/b.log', 'x.pid', 'cache2', 'cache/dbs/x', 'store/index/x', 'keys', 'key.pub', 'key.2027-01-05', 'node_modules/x/y', '/tmp/trial-x/x'
    ]
  }
  if (process.platform !== 'linux') for (const paths of Object.values(expected)) paths.splice(paths.findIndex(path => path.startsWith('/')))
  for (const [kind, paths] of Object.entries(expected)) t.same(paths.filter(path => kindOf(rules, resolve('/srv-x', path)) !== kind), [], kind)
})

test('a pattern matches like a regular expression', { timeout, skip }, async t => {
  const names = texts('ab', 5).slice(1)
  const wrong = texts('ab*', 5).slice(1).flatMap(pattern => {
    const expression = new RegExp(`^${pattern.replaceAll('*', '.*')}$`)
    return names.filter(name => covers(`/x/${pattern}`, `/x/${name}/below`) !== expression.test(name)).map(name => [pattern, name])
  })
  t.same(wrong, [])
})

test('a pin stays small, and covers every path that it was given', { timeout, skip }, async t => {
  const shapes = {
    flat: (i: number) => `/app/uploads/${i}`,
    'a folder each': (i: number) => `/app/uploads/${i}/file`,
    sharded: (i: number) => `/app/uploads/${i % 16}/${i % 251}/${i}`
  }
  for (const [name, pathOf] of Object.entries(shapes)) {
    const paths = ['/app/config.json', ...Array.from({ length: 3000 }, (_, i) => pathOf(i))]
    let entries: readonly string[] = []
    const longest = Math.max(...paths.map(path => (entries = withPath(entries, path)).length))
    t.ok(longest <= 200, `${name}: ${longest} entries`)
    t.same(paths.filter(path => !entries.some(one => one === path || (one.endsWith('*') && path.startsWith(one.slice(0, -1))))), [])
    t.same(entries.filter(one => !one.startsWith('/app/uploads/')), ['/app/config.json'], 'so --local uploads and one --file lift it')
  }
})

test('the advice names one flag for a whole folder, but never one that holds the data', { timeout, skip }, async t => {
  const advice = new FlagAdvice(await layoutOf())
  const localOf = async (path: string): Promise<string | undefined> => /--local (.*) if/.exec(await advice.onFile(resolve(path), false))?.[1]
  t.same(
    await Promise.all(['uploads/a/b', 'uploads/*', 'app.log', "it's here", '/srv-x/store/secret', '/srv-x/store/index/meta', '/mnt-x/files/a'].map(localOf)),
    ['./uploads', './uploads', './app.log', "'./it'\\''s here'", '/srv-x/store/secret', '/srv-x/store/index/meta', '/mnt-x/files']
  )
  t.match(await advice.onFile(join(process.cwd(), '*'), false), /program unpin/)
})
