/** `npm run standby`: runs the demo of examples/standby, whose libraries no other command needs. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { standbyProject } from '../test/support/standby/project.ts'

console.log('Preparing the example; the first run installs Aedes into .tmp')
await import(pathToFileURL(join(standbyProject(), 'demo.js')).href)
