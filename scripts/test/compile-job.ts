/**
 * Compiles the files of a job into a few JavaScript modules. Through tsx, loading the library takes each process two
 * seconds of CPU, and simulations run a fifth slower.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { isNamedBy } from './tiers.ts'

export interface Program {
  /** For `node`. */
  args: string[]
  remove (): void
}

const RUNNER = 'scripts/test/run-files.ts'
/** These import TypeScript by a computed name, or fork it. Any other that does fails with "Unknown file extension". */
const withLoader = ['browser/tabs', 'cluster/readme', 'interop', 'released', 'unit/add-ons/eventual/replicator', 'unit/net/strangers']

export function needsLoader (file: string): boolean {
  return withLoader.some(name => isNamedBy(file, name))
}

export async function compileJob (files: readonly string[]): Promise<Program> {
  const loaded = ['--import', 'tsx', RUNNER, ...files]
  if (files.some(needsLoader)) return { args: loaded, remove () {} }
  mkdirSync('.tmp', { recursive: true })
  const outdir = mkdtempSync(join('.tmp', 'job-'))
  const remove = (): void => { rmSync(outdir, { recursive: true, force: true }) }
  const [built] = await Promise.allSettled([build({
    entryPoints: [RUNNER, ...files].map((file, i) => ({ in: file, out: String(i) })),
    outdir,
    bundle: true,
    splitting: true,
    ignoreAnnotations: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node20',
    sourcemap: 'external',
    sourcesContent: false,
    logLevel: 'silent',
    plugins: [{
      name: 'as if in place',
      setup (bundle) {
        bundle.onLoad({ filter: /\.ts$/ }, ({ path }) => {
          const source = readFileSync(path, 'utf8')
          const meta = { url: pathToFileURL(path).href, filename: path, dirname: dirname(path) }
          const contents = source.replaceAll(/\bimport\.meta\.(url|filename|dirname)\b/g, (_, name: keyof typeof meta) => JSON.stringify(meta[name]))
          return { contents, loader: 'ts' }
        })
      }
    }]
  })])
  // Through tsx, a file that does not compile fails alone, and says why.
  if (built.status === 'rejected') return { args: loaded, remove }
  const modules = files.map((file, i) => `${file}=${join(outdir, `${i + 1}.js`)}`)
  return { args: [join(outdir, '0.js'), ...modules], remove }
}
