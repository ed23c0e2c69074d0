/** Programs that were written for a release compile against this version. Needs the git history. */
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { entryPoints } from '../../support/entry-points.ts'
import { releasedSource } from '../../support/released.ts'
import { releases } from '../../support/releases.ts'

const timeout = 240_000
const surface = resolve('test/released/history/surface.ts')

function write (path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

for (const release of releases) {
  test(`the types of ${release.name} still hold, and its programs compile`, { timeout }, async (t) => {
    const source = releasedSource(release)
    const programs = resolve('.tmp', `programs-${release.name}`)
    rmSync(programs, { recursive: true, force: true })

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

    // Where they import an entry point, by its name or by its file, they get that of this version.
    const paths: Record<string, string[]> = { released: [join(source, 'index.ts')] }
    const current = entryPoints('.')
    for (const [name, file] of entryPoints(source)) {
      const now = resolve(current.get(name) ?? `no entry point ${name}`)
      paths[name] = [now]
      write(join(programs, file), `export * from '${now}'\n`)
      write(join(programs, 'entries', file), `
        import type * as released from '${join(source, file)}'
        import type * as current from '${now}'
        import type { Gives, Seen } from '${surface}'
        export type Exports = Gives<Seen<typeof released>, Seen<typeof current>>
      `)
    }
    write(join(programs, 'tsconfig.json'), JSON.stringify({
      extends: resolve('tsconfig.json'),
      compilerOptions: { paths, rewriteRelativeImportExtensions: false, allowImportingTsExtensions: true },
      include: [surface, '.', resolve('lib/**/*.d.ts'), join(source, 'lib/**/*.d.ts')],
      exclude: []
    }))

    const errors = await promisify(execFile)(resolve('node_modules/.bin/tsc'), ['-p', programs, '--singleThreaded'])
      .then(() => '', ({ stdout, message }) => stdout || message)
    t.equal(errors, '', 'no error of types')
  })
}
