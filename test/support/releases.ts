/** Programs written against a release keep working, and what it stored opens. */
export interface Release {
  /** The short commit hash; also the name of its folder in `test/fixtures/released`. */
  readonly name: string
  readonly commit: string
  /** What its `stats().version` says. */
  readonly version: string
  /** Its newest protocol level. Level 2 brought transactions, TTL and ephemeral keys, locks, change feeds and archives. */
  readonly level: number
}

/** Oldest first. To pin another release, add a row, run `make-released.ts`, and commit the new fixtures. */
export const releases: readonly Release[] = [
  { name: '5ec66da', commit: '5ec66da2bba9668de270c83db647dc68eea58399', version: '0.1.0', level: 1 },
  { name: '9eaaaaf', commit: '9eaaaaf573b87b822430d5d255b72309ab4cf3c0', version: '0.1.0', level: 2 }
]

export function fixturePath ({ name }: Release, file: string): string {
  return `test/fixtures/released/${name}/${file}`
}
