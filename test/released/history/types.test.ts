/** Programs that were written for a release compile against this version. Needs the git history. */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { entryPoints } from '../../support/entry-points.ts'
import type { Observed } from '../../support/observed-surface.ts'
import { releasedSource } from '../../support/released.ts'
import { readFixture } from '../../support/released-fixtures.ts'
import type { Release } from '../../support/releases.ts'
import { releases } from '../../support/releases.ts'

const timeout = 240_000
const current = entryPoints('.')

function write (path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

/** Writes the programs of a release, and the comparisons of its types with those of this version, into `programs`. */
function writePrograms (release: Release, programs: string): void {
  const source = releasedSource(release)

  // The programs that its types were tested with, and the example that uses most of its entry points.
  for (const folder of ['test/types', 'examples/service']) {
    if (existsSync(join(source, folder))) cpSync(join(source, folder), join(programs, folder), { recursive: true })
  }
  // One of them names all options that there are, and expects a value to be refused that has a meaning now.
  const options = join(programs, 'test/types/options.ts')
  write(options, readFileSync(options, 'utf8').replace('Required<ReplicatorOptions>', 'ReplicatorOptions').replace('// @ts-expect-error only strong\n', ''))
  // Addresses and ports may be strings now.
  for (const path of [options, join(programs, 'test/types/replicator.ts')]) {
    const refusals = /^\/\/ @ts-expect-error (a string is not an address|an address is an object here|a port is a number)\n(?=.*[:']300\d')/gm
    write(path, readFileSync(path, 'utf8').replace(refusals, ''))
  }

  // `npm run types` compiles this program against this version. Here it is shown to be a program of its release.
  const kept = `test/types/released/of-${release.name.replaceAll('.', '-')}.ts`
  if (existsSync(kept)) {
    const entries = entryPoints(source)
    write(join(programs, 'kept.ts'), readFileSync(kept, 'utf8').replace(/(?<=from ')quorum-level[^']*/g, (name) => join(source, entries.get(name)!)))
  }

  const surface = join(programs, 'surface.ts')
  write(surface, readFileSync('test/released/history/surface.ts', 'utf8')
    .replace("'released'", `'${join(source, 'index.ts')}'`).replace('../../../index.ts', resolve('index.ts')))

  const observed = readFixture<Observed>(release, 'observed')
  for (const [name, file] of entryPoints(source)) {
    const now = resolve(current.get(name) ?? `no entry point ${name}`)
    // Where they import an entry point by its file, they get that of this version.
    write(join(programs, file), `export * from '${now}'\n`)
    const text = readFileSync(join(source, file), 'utf8')
    // One line for each export and check, so that the line of an error tells which.
    const checks = (observed[`exports of ${name}`] as string[]).flatMap((exported) => {
      // Without a type argument, `Result | undefined` would be `unknown`, like `Result`.
      const isGeneric = new RegExp(`^export (async )?function ${exported} ?<\\w+(?!\\w| extends)`, 'm').test(text)
      const [old, fresh] = ['released', 'current'].map((module) => `typeof ${module}.${exported}${isGeneric ? '<string>' : ''}`)
      const passed = (one?: string, other?: string): string => `Seen<Imitable<ParametersOf<${one}>, ParametersOf<${other}>>>`
      return [
        `export type ${exported}Members = Gives<Seen<MembersOf<${old}>>, Seen<MembersOf<${fresh}>>>`,
        `export type ${exported}Parameters = Takes<${passed(old, fresh)}, ${passed(fresh, old)}>`,
        `export type ${exported}Result = Gives<Seen<ResultOf<${old}>>, Seen<ResultOf<${fresh}>>>`
      ]
    })
    write(join(programs, 'entries', file), [
      `import type * as released from '${join(source, file)}'`,
      `import type * as current from '${now}'`,
      `import type { Gives, Imitable, MembersOf, ParametersOf, ResultOf, Seen, Takes } from '${surface}'`,
      ...checks
    ].join('\n'))
  }
}

// One run of the compiler for all releases, which checks the source of this version only once.
test('the types of each release still hold, and its programs compile', { timeout }, async (t) => {
  const root = resolve('.tmp', 'programs')
  rmSync(root, { recursive: true, force: true })
  for (const release of releases) {
    writePrograms(release, join(root, release.name))
    write(join(root, release.name, 'planted.ts'), "export const planted: number = 'text'\n")
  }
  write(join(root, 'tsconfig.json'), JSON.stringify({
    extends: resolve('tsconfig.json'),
    compilerOptions: {
      paths: Object.fromEntries([...current].map(([name, file]) => [name, [resolve(file)]])),
      rewriteRelativeImportExtensions: false,
      allowImportingTsExtensions: true
    },
    include: ['**/*.ts', ...['.', ...releases.map(releasedSource)].map((source) => resolve(source, 'lib/**/*.d.ts'))],
    exclude: []
  }))

  const args = [resolve('node_modules/@typescript/native/bin/tsc'), '-p', root, '--singleThreaded']
  const output = await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 26 })
    .then(() => '', ({ stdout, message }) => String(stdout || message))
  // Whether the compiler accepts the `this` types in the simulator of 0.1.0 depends on what it has checked before.
  const errors = output.trim().split(/\n(?=\S)/).filter((error) => !/released-0\.1\.0\/lib\/sim\/\S+ error TS2379/.test(error))
  const isPlanted = (error: string): boolean => error.includes('/planted.ts(')
  t.equal(errors.filter(isPlanted).length, releases.length, 'the programs of each release are compiled')
  for (const error of errors.filter((error) => !isPlanted(error))) t.fail(error)
})
