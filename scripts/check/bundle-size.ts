/**
 * Prints how large the package is in a browser, minified and gzipped, with all that it depends on but abstract-level,
 * which comes with the store. Fails beyond a budget. Reads `dist`.
 */
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

/** A page that is a node takes `Replicator` from one entry point, and the WebSocket transport. */
const nodeFrom = (entry: string): string =>
  `export { Replicator } from '${entry}'; export { webSocketTransport } from './dist/lib/net/transports/websocket.js'`

const liveClient = './dist/lib/add-ons/live/client/index.js'

const pages = [
  { name: 'bundle', contents: nodeFrom('./dist/index.js'), budgetBytes: 189_000 },
  { name: 'eventual bundle', contents: nodeFrom('./dist/lib/add-ons/eventual/index.js'), budgetBytes: 226_500 },
  { name: 'live client', contents: `export { mirror, purge } from '${liveClient}'`, budgetBytes: 14_500 },
  { name: 'live client with collections', contents: `export * from '${liveClient}'`, budgetBytes: 16_900 }
]

const kilobytes = (bytes: number): string => `${(bytes / 1000).toFixed(1)} kB`

for (const { name, contents, budgetBytes } of pages) {
  const { outputFiles: [file], metafile } = await build({
    stdin: { contents, resolveDir: process.cwd() },
    bundle: true,
    minify: true,
    format: 'esm',
    write: false,
    metafile: true,
    external: ['abstract-level']
  })
  if (file === undefined) throw new Error('Nothing was bundled')

  const size = gzipSync(file.contents, { level: 9 }).length
  const packages = new Set(
    Object.keys(metafile.inputs).flatMap(path => /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [])
  )
  console.log(
    `${name}: ${kilobytes(file.contents.length)} minified, ${kilobytes(size)} gzipped, ` +
      `of at most ${kilobytes(budgetBytes)}; with ${[...packages].sort().join(', ') || 'no other package'}`
  )
  if (size > budgetBytes) process.exitCode = 1
}
