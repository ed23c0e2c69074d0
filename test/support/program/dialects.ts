import { installFromNpm } from '../from-npm.ts'

/** One version for each addon that `quorum-level run` replaces, under these names. */
export const dialects = {
  'classic-level': 'classic-level@3.0.0',
  'classic-level-2': 'classic-level@2.0.0',
  'classic-level-1': 'classic-level@1.4.1',
  'leveldown-6': 'leveldown@6.1.1',
  'leveldown-6.0': 'leveldown@6.0.3',
  'leveldown-5': 'leveldown@5.6.0'
}

/** A project with all dialects, and what their suites need. */
export function dialectProject (): string {
  const aliases = Object.entries(dialects).map(([name, version]) => `${name}@npm:${version}`)
  return installFromNpm('run-dialects-1', [...aliases, 'tape@5.9.0', 'sinon@14.0.2'])
}
