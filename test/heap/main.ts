/** `npm run heap`: takes each feature through a cluster with a small heap. See "A small heap" in test/README.md. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { buildSync } from 'esbuild'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { cpuMs } from '../../scripts/test/cpu-time.ts'
import { entryPoints } from '../support/entry-points.ts'
import { root, temporaryFolder } from '../support/folders.ts'
import { releasedSource } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'
import type * as Features from './features.ts'
import type { Shape } from './model.ts'
import { SHAPES } from './model.ts'
import type { Feature } from './part.ts'
import { NODES } from './part.ts'
import { runPart } from './run-part.ts'

const USAGE = 'Usage: npm run heap -- [--release VERSION] [--percent N] [FEATURE… | SHAPE… | FEATURE:SHAPE…]'

interface Part {
  readonly name: string
  readonly featureName: string
  readonly feature: Feature
  readonly shape: Shape
}

async function main (): Promise<number> {
  const { values: { release, percent = '100', help }, positionals } = parseArgs({
    options: { release: { type: 'string' }, percent: { type: 'string' }, help: { type: 'boolean' } },
    allowPositionals: true
  })
  if (!/^[1-9]\d*$/.test(percent)) throw new Error(`--percent takes a whole number above 0\n${USAGE}`)
  const programs = compile(release === undefined ? root : releasedSource(releaseNamed(release)))
  const { features } = await import(pathToFileURL(join(programs, 'features.js')).href) as typeof Features
  const known = Object.entries(features).flatMap(([featureName, feature]) => SHAPES.filter(({ name }) => name === (feature.shape ?? name)).map((shape): Part =>
    ({ name: `${featureName}:${shape.name}`, featureName, feature, shape: { ...shape, count: shape.count * Number(percent) / 100 } })))
  if (help === true) {
    console.log(`${USAGE}\nThe parts: ${known.map(({ name }) => name).join(' ')}`)
    return 0
  }
  const parts = positionals.length > 0 ? positionals.flatMap(word => partsNamed(known, word)) : known
  let failed = 0
  for (const part of parts) if (!await passes(part, programs)) failed++
  console.log(`${parts.length - failed} passed, ${failed} failed`)
  return failed > 0 ? 1 : 0
}

/** Compiles the programs with the version in `source`, and returns their folder. */
function compile (source: string): string {
  const folder = temporaryFolder('heap-programs-')
  buildSync({
    absWorkingDir: root,
    entryPoints: {
      command: join(source, 'bin/quorum-level.ts'),
      ...Object.fromEntries(['node', 'client', 'features'].map(name => [name, `test/heap/${name}.ts`]))
    },
    alias: Object.fromEntries([...entryPoints(source)].map(([name, file]) => [name, join(source, file)])),
    outdir: folder,
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm'
  })
  return folder
}

function partsNamed (known: readonly Part[], word: string): Part[] {
  const parts = known.filter(({ name, featureName, shape }) => [name, featureName, shape.name].includes(word))
  if (parts.length === 0) throw new Error(`There is no part ${word}: --help lists them`)
  return parts
}

async function passes ({ name, featureName, feature, shape }: Part, programs: string): Promise<boolean> {
  const [began, cpuBefore] = [performance.now(), cpuMs()]
  // Not in the system's temporary directory, which may be in memory.
  const folder = mkdtempSync(join(root, '.tmp', 'heap-run-'))
  const removeData = (): void => {
    for (const file of readdirSync(folder)) if (!file.endsWith('.log')) rmSync(join(folder, file), { recursive: true, maxRetries: 3 })
  }
  const [ports, monitorPorts, [sparePort = 0]] = [await freePorts(NODES), await freePorts(NODES), await freePorts(1)]
  const setup = { feature: featureName, shape, folder, ports, monitorPorts, sparePort }
  process.on('exit', removeData)
  console.log(name)
  const failure = await runPart(programs, setup, feature).then(() => null, (error: Error) => error.message)
  process.off('exit', removeData)
  removeData()
  if (failure === null) {
    rmSync(folder, { recursive: true })
    console.log(`ok ${name}, ${Math.round((performance.now() - began) / 1000)} s, with ${Math.round((cpuMs() - cpuBefore) / 1000)} s of CPU time`)
  } else {
    console.log(`not ok ${name}: ${failure}\nThe logs are in ${folder}`)
  }
  return failure === null
}

// The listeners of 'exit' end the processes.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(2))
process.exit(await main().catch(({ message }: Error) => {
  console.error(message)
  return 2
}))
