/**
 * Runs the tests of `test/browser` in Firefox and WebKit, too. Each such run has a path of its own, where no file is:
 * `test/browser/firefox/tabs.test.ts` stands for `test/browser/tabs.test.ts` in Firefox. So it is selected, left out and
 * timed like any file.
 */
import { execFileSync } from 'node:child_process'
import { listSources } from '../../test/support/list-sources.ts'

const otherEngines = ['firefox', 'webkit']
const IN_ENGINE = new RegExp(`(?<=^test/browser/)(${otherEngines.join('|')})/`)

/** The tests that are left out in an engine. `test/README.md` has the reasons. */
const excluded: Record<string, readonly string[]> = {
  firefox: ['board', 'monitor', 'program-status', 'react', 'redirects'],
  webkit: ['board', 'monitor', 'program-status', 'react', 'redirects', 'todos']
}

/** Named as `nameOf()` names files, such as `browser/firefox/tabs`. */
export const engineRuns: readonly string[] = otherEngines.flatMap(engine => listSources('test/browser').sort()
  .flatMap(file => /^(.*)\.test\.ts$/.exec(file)?.[1] ?? [])
  .filter(name => !excluded[engine]?.includes(name))
  .map(name => `browser/${engine}/${name}`))

/** Undefined for an ordinary file. */
export function engineOf (file: string): string | undefined {
  return IN_ENGINE.exec(file)?.[1]
}

/** The file that holds the code of a test. */
export function sourceOf (file: string): string {
  return file.replace(IN_ENGINE, '')
}

/**
 * The start of a command line that runs a program in a network namespace with nothing but loopback, because these
 * browsers make requests of their own. It first installs what the files need: in the namespace, no package can be fetched.
 */
export function isolation (files: readonly string[]): string[] {
  // Synchronously, so that two jobs never run apt-get at once.
  execFileSync(process.execPath, ['scripts/programs/install-engines.js'])
  if (files.map(sourceOf).includes('test/browser/deployment.test.ts')) execFileSync(process.execPath, ['scripts/programs/install-traefik.js'])
  const prepare = [
    'ip link set lo up',
    // WebKit resolves no name to an IPv4 address if 127.0.0.1 is the only one of the machine.
    'ip address add 127.0.0.2/8 dev lo',
    'mount --bind test/browser/engines/hosts /etc/hosts',
    'exec "$@"'
  ].join(' && ')
  return ['unshare', '--map-root-user', '--net', '--mount', 'sh', '-c', prepare, 'sh']
}
