// `npm version` runs this. A page bundle cannot read package.json, so the library has the version in a module.
import { readFileSync, writeFileSync } from 'node:fs'

const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
writeFileSync('lib/base/version.ts', `/** The version of this package. \`npm version\` generates this file from \`package.json\`. */
export const version = '${version}'
`)
