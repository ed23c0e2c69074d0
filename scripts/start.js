// `npm start`: compiles the demo in examples/cluster once, and runs it. With tsx, each of the demo's processes would
// spend seconds on loading the library.
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, stop } from 'esbuild'

const root = fileURLToPath(new URL('..', import.meta.url))
mkdirSync(join(root, '.tmp'), { recursive: true })
const folder = mkdtempSync(join(root, '.tmp', 'demo-'))
process.on('exit', () => { rmSync(folder, { recursive: true, force: true }) })

// The monitor builds its data page from the source files next to assets.ts, so that module keeps its original URL.
const keepAssetsUrl = {
  name: 'keep the URL of assets.ts',
  setup (bundle) {
    bundle.onLoad({ filter: /data-page[\\/]assets\.ts$/ }, ({ path }) => ({
      contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', () => JSON.stringify(pathToFileURL(path))),
      loader: 'ts'
    }))
  }
}

await build({
  absWorkingDir: root,
  entryPoints: ['examples/cluster/main.ts', 'examples/cluster/node.ts'],
  outdir: folder,
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  target: 'node26',
  plugins: [keepAssetsUrl]
})
await stop()
await import(pathToFileURL(join(folder, 'main.js')).href)
