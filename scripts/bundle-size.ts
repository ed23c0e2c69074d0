/**
 * Prints how large the package is in a browser, minified and gzipped, with all that it depends on but abstract-level,
 * which comes with the store. Fails beyond a budget. Reads `dist`.
 */
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

/** Each page takes `Replicator` from one entry point, and the WebSocket transport. */
const pages = [
  { name: 'bundle', entry: './dist/index.js', budgetBytes: 144_000 },
  { name: 'eventual bundle', entry: './dist/lib/eventual/index.js', budgetBytes: 172_000 }
]

const kilobytes = (bytes: number): string => `${(bytes / 1000).toFixed(1)} kB`

for (const { name, entry, budgetBytes } of pages) {
  const { outputFiles: [file], metafile } = await build({
    stdin: {
      contents:
        `export { Replicator } from '${entry}'; ` +
        "export { webSocketTransport } from './dist/lib/transport/websocket.js'",
      resolveDir: process.cwd()
    },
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
      `of at most ${kilobytes(budgetBytes)}; with ${[...packages].sort().join(', ')}`
  )
  if (size > budgetBytes) process.exitCode = 1
}
