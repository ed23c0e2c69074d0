/** Generates the API reference of every entry point from the types, with TypeDoc. Its output is not committed. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { Application } from 'typedoc'

const OUT = '.tmp/api'

const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as {
  exports: Record<string, string | { default: string }>
}
/** The names under which programs import the entry points, by their source files. */
const names = new Map(Object.entries(exports).flatMap(([subpath, target]) => typeof target === 'string'
  ? []
  : [[resolve(target.default.replace('./dist/', '').replace(/\.js$/, '.ts')), `quorum-level${subpath.slice(1)}`]]
))

const application = await Application.bootstrap({
  entryPoints: [...names.keys()],
  tsconfig: 'tsconfig.build.json',
  name: 'quorum-level',
  includeVersion: true,
  readme: 'none',
  // `npm run types` checks them.
  skipErrorChecking: true,
  // What a class inherits from EventEmitter or abstract-level is documented there.
  excludeExternals: true,
  excludeInternal: true,
  disableGit: true,
  sourceLinkTemplate: '../../../{path}',
  basePath: '.',
  validation: { notExported: false },
  logLevel: 'Warn'
})
const project = await application.convert()
if (project === undefined) throw new Error('TypeDoc could not read the types')

const missing = new Map(names)
for (const module of project.children ?? []) {
  const file = resolve(module.sources?.[0]?.fullFileName ?? '')
  module.name = names.get(file) ?? module.name
  if (module.children !== undefined) missing.delete(file)
}
if (missing.size > 0) throw new Error(`The reference lacks ${[...missing.values()].join(', ')}`)

await application.generateDocs(project, OUT)
console.log(`The reference of ${names.size} entry points is in ${resolve(OUT, 'index.html')}`)
