// Makes `dist/browser/*.js`: the dependencies that require modules of Node.js, with what they need of these, and the
// one that only browsers need. The field `browser` in package.json puts them in their place, so that a user's bundler
// needs neither options nor polyfills. Also bundles the decoder of text files into `dist/lib/files/text.js`.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))))
const folder = resolve(root, process.argv[2] ?? 'dist', 'browser')

/** All that they use of each. */
const modules = {
  events: "export { EventEmitter } from 'events'",
  // What is never called: backoff has another strategy, and streamx can read text.
  './lib/function_call.js': '',
  './lib/strategy/fibonacci': '',
  'text-decoder': '',
  // rpc-stream runs only in its raw mode, which needs no serializer.
  'stream-serializer': 'module.exports = () => {}',
  // Checks what backoff is given, which is always the same.
  precond: 'exports.checkArgument = exports.checkState = () => {}',
  stream: "module.exports = class Stream extends require('events').EventEmitter {}",
  util: `
    exports.inherits = (constructor, parent) => { Object.setPrototypeOf(constructor.prototype, parent.prototype) }
  `
}

/** What `lib/browser/duplex.ts` uses. */
const streamxParts = ['Duplex', 'getStreamError', 'isEnded', 'isFinished', 'isFinishing']

const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: ['rpc-stream', 'reconnect-core', 'streamx'],
  outdir: folder,
  bundle: true,
  // What esbuild adds to each of them is there once.
  splitting: true,
  format: 'esm',
  // Not `browser`: the field of that name would lead here.
  platform: 'neutral',
  mainFields: ['main'],
  target: 'es2022',
  minifySyntax: true,
  // Otherwise the path of each CommonJS module stays as a string, which a user's minifier cannot remove.
  minifyIdentifiers: true,
  metafile: true,
  plugins: [{
    name: 'modules of Node.js',
    setup ({ onResolve, onLoad }) {
      onResolve({ filter: /./ }, ({ path, kind }) => {
        if (!Object.hasOwn(modules, path)) return
        // What is left of it is an import of the package `events`, one copy for all.
        return kind === 'require-call' ? { path, namespace: 'node' } : { path, external: true }
      })
      // It exports an object with everything: so nothing of it could be left out.
      onLoad({ filter: /streamx[\\/]index\.js$/ }, ({ path }) => {
        const source = readFileSync(path, 'utf8')
        const exported = source.lastIndexOf('module.exports =')
        if (exported === -1) throw new Error('streamx does not export what it did')
        return { contents: `${source.slice(0, exported)}export default { ${streamxParts.join(', ')} }` }
      })
      onLoad({ filter: /./, namespace: 'node' }, ({ path }) => ({ contents: modules[path], resolveDir: root }))
    }
  }]
})

const names = new Set(Object.keys(metafile.inputs).flatMap(path => path.match(/^node_modules\/([^/]+)\//)?.[1] ?? []))
writeFileSync(join(folder, 'LICENSES'), [...names].sort().map(licenseOf).join('\n---\n\n'))

await build({
  absWorkingDir: root,
  entryPoints: ['lib/files/text.ts'],
  outfile: join(folder, '../lib/files/text.js'),
  bundle: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  banner: { js: `/*! ${licenseOf('@exodus/bytes')}*/` }
})

function licenseOf (name) {
  const path = join(root, 'node_modules', name)
  const files = readdirSync(path).filter(file => /^licen[cs]e(\.mit)?$/i.test(file))
  // Some have it at the end of their readme only.
  const text = files.length > 0
    ? files.map(file => readFileSync(join(path, file), 'utf8')).join('\n')
    : /## License\s*(.*)/s.exec(readFileSync(join(path, 'README.md'), 'utf8'))?.[1]
  if (text === undefined) throw new Error(`${name} has no license`)
  return `${name}\n\n${text.trim()}\n`
}
