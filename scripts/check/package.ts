/**
 * Packs `dist` as it would be published, installs that into a temporary folder without a network, and uses it there.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { buildSync } from 'esbuild'
import { checkInferredTypes } from './inferred-types.ts'
import { run } from '../run.ts'

const root = process.cwd()
const manifest = JSON.parse(readFileSync('package.json', 'utf8')) as Record<string, any>
const name: string = manifest.name
const entryPoints = Object.keys(manifest.exports)
  .filter(subpath => subpath !== './package.json')
  .map(subpath => name + subpath.slice(1))
const folder = mkdtempSync(join(tmpdir(), `${name}-`))

try {
  const tarball = pack()
  run(folder, 'node', join(root, 'node_modules/publint/src/cli.js'), 'run', tarball, '--strict')
  install(tarball)

  check('use.cjs', `
    const { Replicator } = require('${name}')
    if (typeof Replicator !== 'function') throw new Error('require() gives no Replicator')
    const required = require('${name}')
    import('${name}').then(imported => {
      require('node:assert').deepStrictEqual([required, { ...required }], [imported.Replicator, { ...imported }])
    })
    import(require('node:url').pathToFileURL(require.resolve('${name}'))).then(byPath => {
      for (const key in required) if (byPath[key] !== required[key]) throw new Error('The resolved path has no ' + key)
    })
    const { SimCluster } = require('${name}/sim')
    if (typeof SimCluster !== 'function') throw new Error('require() gives no SimCluster')
    const { attach, httpTransport } = require('${name}/transport/http')
    if (typeof attach !== 'function') throw new Error('require() gives no attach')
    if (typeof httpTransport() !== 'function') throw new Error('require() gives no HTTP transport')
    const stores = { keyv: 'KeyvStore', 'rate-limit': 'RateLimitStore', session: 'SessionStore', compat: 'compatLevel' }
    for (const [entry, store] of Object.entries(stores)) {
      if (typeof require('${name}/' + entry)[store] !== 'function') throw new Error('require() gives no ' + store)
    }
  `)
  check(
    'use.mjs',
    `
    import { Replicator } from '${name}'
    import { SimCluster } from '${name}/sim'
    import { Replicator as EventualReplicator } from '${name}/eventual'
    import { exchange, s3 } from '${name}/exchange'
    import { connect } from '${name}/client'
    import { serve } from '${name}/serve'
    import { table } from '${name}/table'
    import { messagePortTransport } from '${name}/transport/message-port'
    import { suite } from '${name}/transport/test'
    import { webSocketTransport } from '${name}/transport/websocket'
    for (const fn of [messagePortTransport, suite, webSocketTransport]) {
      if (typeof fn !== 'function') throw new Error('import gives no transport')
    }
    if (typeof connect !== 'function' || typeof serve !== 'function') throw new Error('import gives no client')
    if (typeof table !== 'function') throw new Error('import gives no table')
    for (const fn of [EventualReplicator, exchange, s3]) {
      if (typeof fn !== 'function') throw new Error('import gives no exchange')
    }
    if (typeof Replicator !== 'function') throw new Error('import gives no Replicator')
    if (typeof SimCluster !== 'function') throw new Error('import gives no SimCluster')
  `
  )
  checkBundle()
  checkTypes()
  checkCommonJsTypes()
  checkInferredTypes(folder, entryPoints)
  console.log(`${name}: packed, linted, imported, required, bundled for browsers and type-checked`)
} catch (err) {
  const { message, stdout = '', stderr = '' } = err as Error & { stdout?: string, stderr?: string }
  console.error(`${message}\n${stdout}${stderr}`)
  process.exitCode = 1
} finally {
  rmSync(folder, { recursive: true, force: true })
}

function pack (): string {
  // The caller has built already.
  const [packed] = JSON.parse(
    run(root, 'npm', 'pack', '--ignore-scripts', '--json', '--loglevel=error', '--pack-destination', folder)
  )
  const files: string[] = packed.files.map(({ path }: { path: string }) => path)
  for (const file of [
    'LICENSE',
    'README.md',
    'package.json',
    'dist/index.js',
    'dist/index.d.ts',
    'dist/browser/LICENSES',
    ...Object.values<string>(manifest.browser)
  ]) {
    if (!files.includes(file.replace(/^\.\//, ''))) throw new Error(`the package lacks ${file}`)
  }
  const stray = files.filter((file) => /^(test|lib|scripts)\/|^examples\/.*(?<!\.md)$/.test(file))
  if (stray.length > 0) throw new Error(`the package holds ${stray.join(', ')}`)
  return join(folder, packed.filename)
}

function install (tarball: string): void {
  const target = join(folder, 'node_modules', name)
  mkdirSync(target, { recursive: true })
  run(folder, 'tar', '-xzf', tarball, '--strip-components=1', '-C', target)

  // Only what it says that it needs, the types that every TypeScript program on Node.js has, and a database.
  const names = [
    ...Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies }),
    '@types/node',
    'undici-types'
  ]
  for (const dependency of names) {
    const link = join(folder, 'node_modules', dependency)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(join(root, 'node_modules', dependency), link, 'junction')
  }
}

function check (file: string, code: string): void {
  writeFileSync(join(folder, file), code)
  run(folder, process.execPath, file)
}

/** With no options: what only Node.js has cannot be resolved then. */
function checkBundle (): void {
  buildSync({
    absWorkingDir: folder,
    entryPoints: ['use.mjs'],
    bundle: true,
    format: 'esm',
    write: false,
    logLevel: 'silent'
  })
  for (const file of Object.keys(manifest.browser).filter(file => file.startsWith('.'))) {
    readFileSync(join(folder, 'node_modules', name, file))
  }
}

/** As strict as a caller may be: the declarations themselves are checked, too, and declarations made of them. */
function checkTypes (): void {
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(folder, 'use.ts'), `
    import { Replicator, ReplicatorError } from '${name}'
    import { Replicator as Eventual } from '${name}/eventual'
    import { exchange } from '${name}/exchange'
    import { connect } from '${name}/client'
    import { serve } from '${name}/serve'
    import { table } from '${name}/table'
    import { KeyvStore } from '${name}/keyv'
    import { RateLimitStore } from '${name}/rate-limit'
    import { SessionStore } from '${name}/session'
    import { live } from '${name}/live'
    import { mirror } from '${name}/live/client'
    import { readLog } from '${name}/log'
    import { monitor } from '${name}/monitor'
    import { SimCluster } from '${name}/sim'
    import type { AbstractLevel } from 'abstract-level'
    import { ClassicLevel } from 'classic-level'
    declare const db: AbstractLevel<any, string, string>
    declare const classic: ClassicLevel
    export const sum: Promise<number> = connect({ peers: ['db1:3000'], secret: '' }).increment('visits')
    export const server = serve(Replicator(classic), { clients: [{ secret: '', readOnly: true }] })
    export const replicator = Replicator(db, { host: '127.0.0.1', port: 3000, peers: [] })
    export const overClassic = new Replicator(classic)
    export const overSublevel = Replicator(classic.sublevel('sub'))
    export const location: string = overClassic.db.location
    export const prefix: string = overSublevel.db.prefix
    export const status: string = replicator.status
    export const isError = (err: unknown): boolean => err instanceof ReplicatorError
    export const listener = monitor(overClassic, { path: '/monitor' })
    export const sync = exchange(overClassic, { db: overClassic.db, folder: 'shared', merge: (_key, values) => values.join() })
    export const page = table(overClassic, 'users', { key: ['id'], indexes: { byName: ['name'] } }).find('byName')
    export const eventual = Eventual(classic)
    export const picked = Replicator(classic, { consistency: 'eventual' })
    export const conflicts = [eventual.exchange.conflicts(), picked.exchange.conflicts()]
    export const stores = [new KeyvStore(overClassic), new RateLimitStore(overClassic), new SessionStore(overSublevel)]
    export const streams = live(overClassic, { secret: 'at least sixteen bytes' })
    export const answer = (request: Request) => streams.response(request, { user: '', db: classic.sublevel('sub') })
    export const copy = mirror(classic, '/live', { user: '' })
    export const watching = monitor(eventual)
    export const positions = async () => { for await (const { position } of readLog('db')) return position }
    export const makeCluster = (...args: ConstructorParameters<typeof SimCluster>) => new SimCluster(...args)
  `)
  // A program of its own: what a compiler finds out about abstract-level's classes depends on what it has compared
  // before.
  writeFileSync(join(folder, 'named.ts'), `
    import { ClassicLevel } from 'classic-level'
    import { Replicator } from '${name}'
    import { archive, restore } from '${name}/archive'
    import { acquire } from '${name}/lock'
    export const backup = archive(Replicator(new ClassicLevel('db')), 'backup')
    export const copy = async (db: ClassicLevel) => {
      for await (const { range, entries, changes } of Replicator(db).changes()) {
        if (entries) await db.clear(range)
        await db.batch(entries ? entries.map(([key, value]) => ({ type: 'put' as const, key, value })) : changes)
      }
    }
    export const lock = acquire(Replicator(new ClassicLevel('db')), 'lock')
    export const restored = restore({ folder: 'backup', into: new ClassicLevel('db') })
    export class Service {
      readonly replicator: Replicator<ClassicLevel>
      constructor (path: string) { this.replicator = Replicator(new ClassicLevel(path)) }
    }
  `)
  writeFileSync(join(folder, 'list.ts'), `
    import { ClassicLevel } from 'classic-level'
    import { Replicator } from '${name}'
    export const all: Replicator[] = [Replicator(new ClassicLevel<string, object>('db1'))]
    all.push(Replicator(new ClassicLevel('db2').sublevel('sub')))
    export const databases = all.map(({ db }) => db)
  `)
  writeFileSync(join(folder, 'required.cts'), readFileSync(join(folder, 'list.ts')))
  for (const compiler of ['@typescript/native/bin/tsc', 'typescript/bin/tsc']) {
    for (const file of ['named.ts', 'list.ts', 'required.cts', 'use.ts']) {
      run(folder, process.execPath, join(root, 'node_modules', compiler), '-p', configure(file))
    }
    const declarations = readFileSync(join(folder, 'out/use.d.ts'), 'utf8')
    if (!declarations.includes('ClassicLevel')) {
      throw new Error(`${compiler} loses the class of the database: ${declarations}`)
    }
    rmSync(join(folder, 'out'), { recursive: true })
  }
}

/** The resolution that `"module": "commonjs"` implies in TypeScript 5. Version 6 has it only by its name. */
function checkCommonJsTypes (): void {
  const lines = entryPoints.map((entry, i) => `export * as entry${i} from '${entry}'`)
  writeFileSync(join(folder, 'commonjs.ts'), lines.join('\n'))
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({
    compilerOptions: {
      module: 'commonjs',
      moduleResolution: 'node10',
      ignoreDeprecations: '6.0',
      strict: true,
      skipLibCheck: true,
      noEmit: true
    },
    files: ['commonjs.ts']
  }))
  run(folder, process.execPath, join(root, 'node_modules/typescript/bin/tsc'), '-p', '.')
}

/** Of one program: the path of its configuration. */
function configure (file: string): string {
  const path = join(folder, 'tsconfig.json')
  writeFileSync(path, JSON.stringify({
    compilerOptions: {
      target: 'es2022',
      lib: ['es2022', 'esnext.disposable', 'dom'],
      module: 'nodenext',
      strict: true,
      // Only the compiler's own: checking those takes longer than all the rest.
      skipDefaultLibCheck: true,
      exactOptionalPropertyTypes: file === 'use.ts',
      declaration: true,
      outDir: 'out',
      types: ['node']
    },
    files: [file]
  }))
  return path
}
