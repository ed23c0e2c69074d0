import { dirname, join } from 'node:path/posix'
import test from 'tape'
import ts from 'typescript'
import { at, importsOf, listFiles, readSource, walk } from './source.ts'

const timeout = 30_000

/** The layers of the core, from the top. Each imports only those below it. */
const coreLayers = ['', 'views/', 'commit/', 'catch-up/', 'log/', 'client/', 'members/', 'model/'].map(name => `lib/core/${name}`)

/** The folders between the API and the core, from the top. Each imports only those below it, and the core. */
const middleLayers = ['transactions', 'feeds', 'node', 'scrub', 'links', 'database', 'net', 'store', 'wire'].map(name => `lib/${name}/`)

/** Limits, trace events and settings: any of these folders but `wire` may import them. */
const shared = ['lib/limits.ts', 'lib/trace.ts', 'lib/options/options.ts']

const packages: Record<string, string[]> = {
  'lib/transactions/': ['abstract-level'],
  'lib/feeds/': ['abstract-level'],
  'lib/node/': ['debug'],
  'lib/links/': ['debug'],
  'lib/database/': ['abstract-level', '@noble/hashes/'],
  'lib/net/': ['node:', 'events', 'debug', 'rpc-stream', 'reconnect-core', '@noble/hashes/'],
  'lib/store/': ['node:']
}

/**
 * What each folder may import beside itself and `lib/base/`, by the beginning of a path or package name. A file belongs
 * to the longest entry that its path starts with.
 */
const rooms: Record<string, string[]> = {
  'bin/': ['lib/command/', 'examples/cluster/'],
  'index.ts': ['lib/'],
  'lib/command/': ['lib/monitor/', 'lib/archive/', 'lib/log.ts', 'lib/options/', 'index.ts', 'node:', 'classic-level'],
  'lib/live/': ['index.ts', 'node:'],
  'lib/live/client/': ['lib/live/format.ts', 'abstract-level'],
  'lib/command/admin/': ['lib/command/', 'lib/monitor/', 'lib/archive/', 'lib/store/', 'node:', 'classic-level'],
  'lib/monitor/admin/': ['index.ts', 'lib/kernel.ts', 'lib/hidden.ts', 'lib/archive/', 'lib/feeds/place.ts', 'lib/database/decoder.ts', 'lib/core/model/', 'lib/store/', 'node:'],
  'lib/monitor/': ['lib/monitor/admin/index.ts', 'index.ts', 'node:'],
  'lib/adapters/': ['index.ts', 'lib/kernel.ts', 'events'],
  'lib/archive/': ['lib/lock/', 'lib/kernel.ts', 'lib/hidden.ts', 'lib/store/', 'lib/wire/', 'node:', 'abstract-level', 'aws4fetch', '@aws-sdk/credential-provider-node', '@noble/hashes/'],
  'lib/lock/': ['lib/kernel.ts', 'lib/hidden.ts', 'lib/store/own-keys.ts', 'abstract-level'],
  'lib/exchange/': ['lib/exchange/', 'lib/kernel.ts', 'lib/exchange-stats.ts', 'lib/raw-snapshot.ts', 'lib/life/ports.ts', 'lib/replicator.ts', 'lib/options/', ...shared, ...middleLayers, 'lib/core/model/', 'abstract-level', 'node:', 'debug'],
  'lib/exchange/folder/': ['lib/exchange/courier.ts', 'lib/exchange/model/', 'lib/archive/', 'lib/wire/', 'node:', 'debug'],
  'lib/exchange/stream/': ['lib/exchange/courier.ts', 'lib/exchange/model/', 'lib/internals.ts', 'lib/options/', ...shared, 'lib/links/', 'lib/net/', 'lib/wire/', 'node:', 'debug', '@noble/hashes/'],
  'lib/exchange/model/': ['lib/wire/', 'lib/core/model/', '@noble/hashes/'],
  'lib/factory.ts': ['lib/eventual/', 'lib/replicator.ts', 'lib/options/'],
  'lib/eventual/': ['lib/exchange/exchange.ts', 'lib/exchange/options.ts', 'lib/exchange/data-types.ts', 'lib/replicator.ts', 'lib/kernel.ts', 'lib/internals.ts', 'lib/options/', ...middleLayers, 'lib/core/model/', 'node:'],
  'lib/sim/': ['lib/autopilot/volume.ts', 'lib/eventual/', 'lib/replicator.ts', 'lib/internals.ts', 'lib/events.ts', 'lib/options/', ...shared, 'lib/net/', 'lib/store/', 'lib/wire/', 'lib/core/', 'abstract-level'],
  'lib/transport/': ['lib/net/', 'node:'],
  'lib/transport/test': ['lib/transport/', 'lib/factory.ts', 'lib/replicator.ts', 'lib/events.ts', ...shared, 'lib/net/', 'node:', 'abstract-level'],
  'lib/browser/': ['lib/scrub/', 'lib/exchange/folder/index.ts', 'lib/links/', 'lib/net/', 'lib/store/', 'lib/wire/', ...shared, 'streamx'],
  'lib/autopilot/': ['lib/life/', 'lib/internals.ts', 'lib/events.ts', 'lib/stats.ts', ...shared, ...middleLayers, 'lib/core/', 'node:', 'abstract-level'],
  'lib/life/': [...shared, 'lib/internals.ts', 'lib/stats.ts', 'lib/node/', 'lib/net/', 'lib/store/', 'node:'],
  'lib/': ['lib/autopilot/', 'lib/life/', 'lib/options/', ...middleLayers, 'lib/core/', 'node:', 'events', 'abstract-level', 'level-transcoder', 'debug'],
  'lib/options/': ['lib/limits.ts', 'lib/net/', 'lib/core/model/', 'node:'],
  ...Object.fromEntries(middleLayers.map((room, i) => [
    room, [...middleLayers.slice(i + 1), 'lib/core/', ...room === 'lib/wire/' ? [] : shared, ...packages[room] ?? []]
  ])),
  ...Object.fromEntries(coreLayers.map((layer, i) => [layer, coreLayers.slice(i + 1)])),
  'lib/base/': ['abstract-level']
}

/** What only an impure program has: time, chance, turns of the event loop, and the outside world. */
const impure = new Set([
  'Date', 'performance', 'crypto', 'setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask', 'clearTimeout',
  'Promise', 'process', 'Buffer', 'console', 'debug', 'fetch', 'globalThis', 'window', 'require'
])

const library = listFiles('.').filter((path) => /^((lib|bin)\/.*|index)\.ts$/.test(path)).map(readSource)

function targetOf (path: string, name: string): string {
  return name.startsWith('.') ? join(dirname(path), name) : name
}

test('each folder imports only what it may', { timeout }, async (t) => {
  t.ok(library.length > 0, 'there are sources')

  for (const source of library) {
    const room = roomOf(source.path)
    const base = room.startsWith('lib/core/') ? 'lib/base/errors.ts' : 'lib/base/'
    for (const { name, node } of importsOf(source)) {
      const target = targetOf(source.path, name)
      if (roomOf(target) === room || [base, ...rooms[room] ?? []].some(allowed => target.startsWith(allowed))) continue
      t.fail(`${at(source, node)} may not import ${name}`)
    }
  }
})

test('add-ons reach the replicator through its public API and the Kernel alone', { timeout }, async (t) => {
  const addOns = library.filter(({ path }) => /^lib\/(adapters|archive|eventual|exchange|live|lock|monitor)\//.test(path))
  const inside = /^lib\/(runner\.ts|kernel-parts\.ts|node\/|life\/run\.ts|feeds\/hub\.ts|store\/store\.ts|core\/(?!model\/))/
  t.ok(addOns.length > 0, 'there are sources')
  for (const source of addOns) {
    for (const { name, node } of importsOf(source)) {
      if (inside.test(targetOf(source.path, name))) t.fail(`${at(source, node)} imports ${name}: add an operation to lib/kernel.ts`)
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
  const sources = ['lib/core', 'lib/wire', 'lib/exchange/model'].flatMap(folder => listFiles(folder)).concat('lib/exchange/folder/plan.ts').filter((path) => path.endsWith('.ts')).map(readSource)
  t.ok(sources.length > 0, 'there are sources')

  for (const source of sources) {
    walk(source.tree, (node) => {
      const name = impurity(node)
      if (name !== null) t.fail(`${at(source, node)} uses ${name}`)
    })
  }
})

function roomOf (path: string): string {
  const fitting = Object.keys(rooms).filter((room) => path.startsWith(room))
  return fitting.sort((a, b) => b.length - a.length)[0] ?? path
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
