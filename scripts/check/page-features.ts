/**
 * Fails if code for pages uses a part of JavaScript that Node.js has, but the oldest browsers of `docs/support.md` lack.
 * The compiler cannot tell, because one configuration covers servers and pages. Reads `dist`.
 */
import { build } from 'esbuild'

const target = ['chrome140', 'firefox135', 'safari18.4']

/** The built-ins that one of those browsers lacks. A name in quotes, such as the tag of a type, is no use of it. */
const newerFeatures = [
  /\.getOrInsert(Computed)?\(/,
  /(?<!["'`.\w])Temporal\.[A-Z]\w+[.(]/,
  /instanceof Temporal\./,
  /new (Async)?DisposableStack\b/,
  /\bError\.isError\(/,
  /\bIterator\.(concat|zip)/,
  /\bMath\.sumPrecise\(/
]

const entries = [
  'index.js',
  'lib/add-ons/data-page/assets.js',
  'lib/add-ons/eventual/index.js',
  'lib/add-ons/exchange/index.js',
  'lib/add-ons/live/client/index.js',
  'lib/add-ons/lock/index.js',
  'lib/add-ons/queue/index.js',
  'lib/add-ons/schema.js',
  'lib/add-ons/table/index.js',
  'lib/net/transports/message-port.js',
  'lib/net/transports/websocket.js'
]

const { outputFiles } = await build({
  entryPoints: entries.map(entry => `dist/${entry}`),
  outdir: 'dist',
  bundle: true,
  minify: true,
  format: 'esm',
  write: false,
  external: ['abstract-level'],
  target
})

for (const { path, text } of outputFiles) {
  for (const feature of newerFeatures) {
    const index = text.search(feature)
    if (index === -1) continue
    console.error(`${path} uses what one of ${target.join(', ')} lacks: ${text.slice(Math.max(0, index - 60), index + 60)}`)
    process.exitCode = 1
  }
}
