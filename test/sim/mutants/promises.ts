import type { Mutant } from './index.ts'

const uploads = 'test/sim/client-uploads.test.ts'

/** Bugs that break a promise of the manual in a less common set-up. */
export const promiseMutants: readonly Mutant[] = [
  { name: 'client: sync() passes plain writes', file: 'lib/add-ons/client/client.ts', find: 'if (earlier !== null) await earlier', replace: '', test: uploads },
  { name: 'client: many small answers look like a slow uplink', file: 'lib/add-ons/client/connection.ts', find: ' || this.#answerBytes - answerBytes >= BUSY_BYTES', replace: '', test: uploads },
  { name: 'serve: update() gives a secret another share', file: 'lib/add-ons/serve/server.ts', find: ', rights: this.#current(grant).rights', replace: '', test: 'test/unit/add-ons/serve/read-shares.test.ts' }
]
