import { dirname, join } from 'node:path/posix'
import test from 'tape'
import ts from 'typescript'
import { at, importsOf, listFiles, readSource, walk } from './source.ts'

const timeout = 30_000

const within = (folder: string, names: string[]): string[] => names.map(name => `lib/${folder}${name}`)

/** From the top. A file is in the layer with the longest matching path, and imports only from that and those below. */
const layers = [
  'bin/',
  ...within('', ['tools/', 'run/', 'browser/', 'factory.ts', 'add-ons/', 'net/transports/http.ts', 'replicator/']),
  ...within('replicator/', ['erasure/', 'autopilot/', 'life/', 'split-keys/', 'transactions/', 'feeds/']),
  ...within('', ['node/', 'node/scrub/', 'database/', 'net/links/', 'net/', 'store/', 'config/', 'wire/']),
  ...within('core/', ['', 'views/', 'commit/', 'catch-up/', 'log/', 'origin/', 'members/', 'model/']),
  ...within('', ['files/', 'base/'])
]

/** Imports that may point upwards, or out of the layers. */
const exceptions: Array<[from: RegExp, to: RegExp]> = [
  [/^bin\//, /^examples\/cluster\//],
  [/^lib\/tools\//, /^index\.ts$/],
  [/^lib\/replicator\//, /^lib\/replicator\/(events|internals|stats)\.ts$/]
]

/** Imports that the order of the layers would allow. */
const forbidden: Array<[from: RegExp, to: RegExp, reason: string]> = [
  [/^lib\/add-ons\//, /^lib\/(replicator\/(runner|node-gate|reporter|kernel\/kernel-parts|life\/(run|lifecycle)|feeds\/hub)\.ts|node\/|store\/store\.ts|core\/(?!model\/))/, 'add an operation to the kernel'],
  [/^lib\/add-ons\/live\/client\//, /^(?!lib\/(add-ons\/live\/(client\/|(format|transaction)\.ts)|base\/)|abstract-level$)/, 'it runs in pages, without a replicator'],
  [/^lib\/add-ons\/exchange\/(folder|stream)\//, /^lib\/add-ons\/exchange\/(?!delta-transport\.ts|model\/|folder\/|stream\/)/, 'a transport sees only delta-transport.ts of its site'],
  [/^lib\/(core|wire|add-ons\/exchange\/model)\//, /^(?!lib\/(core|wire|add-ons\/exchange\/model|base)\/|@noble\/hashes\/)/, 'it is pure'],
  [/^lib\/run\/(preload\/|(protocol|carrier|file-rules)\.ts)/, /^(?!lib\/run\/(preload\/|(protocol|carrier|file-rules)\.ts)|node:)/, "it runs in the user's program"],
  [/^lib\/core\//, /^lib\/base\/(?!(errors|binary-search|bytes)\.ts)/, 'it is pure'],
  [/^lib\/(base|database|node)\//, /^(node:|lib\/files\/)/, 'it also runs in pages']
]

/** These declare public types, which add-ons may import. */
const publicTypes = /^lib\/node\/(trace|slow-members|scrub\/report)\.ts$/

/** What only an impure program has: time, chance, turns of the event loop, and the outside world. */
const impure = new Set([
  'Date', 'performance', 'crypto', 'setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask', 'clearTimeout',
  'Promise', 'process', 'Buffer', 'console', 'debug', 'fetch', 'globalThis', 'window', 'require'
])

const library = listFiles('.').filter((path) => /^((lib|bin)\/.*|index)\.ts$/.test(path)).map(readSource)

function targetOf (path: string, name: string): string {
  return name.startsWith('.') ? join(dirname(path), name) : name
}

test('imports follow the layers', { timeout }, async (t) => {
  t.ok(library.length > 0, 'there are sources')

  for (const source of library.filter(({ path }) => path !== 'index.ts')) {
    if (layerOf(source.path) === -1) t.fail(`${source.path} is in no layer`)
    for (const { name, node } of importsOf(source)) {
      const target = targetOf(source.path, name)
      const matches = ([from, to]: [RegExp, RegExp, string?]): boolean => from.test(source.path) && to.test(target)
      const isUpwards = name.startsWith('.') && layerOf(target) < layerOf(source.path) && !exceptions.some(matches)
      const isTypeOnly = ts.findAncestor(node, ts.isImportDeclaration)?.importClause?.isTypeOnly === true
      if (!isUpwards && isTypeOnly && source.path.startsWith('lib/add-ons/') && publicTypes.test(target)) continue
      const reason = isUpwards ? 'that is a higher layer' : forbidden.find(matches)?.[2]
      if (reason !== undefined) t.fail(`${at(source, node)} may not import ${name}: ${reason}`)
    }
  }
})

test('no file is part of an import cycle, type imports included', { timeout }, async (t) => {
  const imports = new Map(library.map(source => [source.path, importsOf(source).map(({ name }) => targetOf(source.path, name))]))
  const done = new Set<string>()
  const cycles: string[] = []
  const visit = (path: string, trail: string[]): void => {
    if (trail.includes(path)) cycles.push([...trail.slice(trail.indexOf(path)), path].join(' > '))
    else if (!done.has(path)) for (const target of imports.get(path) ?? []) visit(target, [...trail, path])
    done.add(path)
  }
  for (const path of imports.keys()) visit(path, [])
  t.deepEqual(cycles, [])
})

test('the core, the wire format and the model of the exchange are pure', { timeout }, async (t) => {
  const sources = ['lib/core', 'lib/wire', 'lib/add-ons/exchange/model'].flatMap(folder => listFiles(folder)).concat('lib/add-ons/exchange/folder/plan.ts').filter((path) => path.endsWith('.ts')).map(readSource)
  t.ok(sources.length > 0, 'there are sources')

  for (const source of sources) {
    walk(source.tree, (node) => {
      const name = impurity(node)
      if (name !== null) t.fail(`${at(source, node)} uses ${name}`)
    })
  }
})

function layerOf (path: string): number {
  const [longest = ''] = layers.filter(layer => path.startsWith(layer)).sort((a, b) => b.length - a.length)
  return layers.indexOf(longest)
}

function impurity (node: ts.Node): string | null {
  if (node.kind === ts.SyntaxKind.AsyncKeyword) return 'async'
  if (ts.isAwaitExpression(node) || (ts.isForOfStatement(node) && node.awaitModifier !== undefined)) return 'await'
  if (ts.isPropertyAccessExpression(node) && node.getText() === 'Math.random') return 'Math.random'
  if (!ts.isIdentifier(node) || !impure.has(node.text)) return null

  // As the name of somebody's property it means something else.
  const { parent } = node
  const isProperty = (ts.isPropertyAccessExpression(parent) || ts.isPropertyAssignment(parent) ||
    ts.isPropertySignature(parent) || ts.isPropertyDeclaration(parent) || ts.isMethodSignature(parent) ||
    ts.isMethodDeclaration(parent)) && parent.name === node
  return isProperty ? null : node.text
}
