/** Whatever a release has stored opens in this version. */
export interface Release {
  /** Its version, which is also the name of its folder in `test/fixtures/released`. */
  readonly name: string
  readonly commit: string
  /** What its `stats().version` says. */
  readonly version: string
  /**
   * Its newest protocol level. Level 2 came with transactions, TTL and ephemeral keys, locks, change feeds and
   * archives; level 3 with exchanges, eventual nodes, live copies, the adapters and the admin commands; level 4 with scrubs,
   * autopilot, the watermark, counters and sets, and deltas that continue after a restart.
   */
  readonly level: number
}

/** Oldest first. `npm run release` adds a row, and makes its fixtures. */
export const releases: readonly Release[] = [
  { name: '0.1.0', commit: '5ec66da2bba9668de270c83db647dc68eea58399', version: '0.1.0', level: 1 },
  { name: '0.2.0', commit: '9eaaaaf573b87b822430d5d255b72309ab4cf3c0', version: '0.1.0', level: 2 },
  { name: '0.3.0', commit: '4a8b79d5aa5ec4f7925053ccf3830d6d8cc3faf6', version: '0.3.0', level: 3 },
  { name: '0.4.0', commit: '950fe5000bd102d212ff70e53fbce250e8317c9c', version: '0.4.0', level: 4 },
  { name: '0.5.0', commit: '77859445754e799076777d5fd61cc36868830bf3', version: '0.5.0', level: 4 },
  { name: '0.6.0', commit: '612c77a2b960b944f3931798bf87e4a9e3bf4f57', version: '0.6.0', level: 4 },
  { name: '0.7.0', commit: '6b4f04a6770fd9ee7fa817ddf142f4ee5e17840d', version: '0.7.0', level: 4 },
  { name: '0.8.0', commit: '94b15b6dd76ff7f4cbc5c01f2c37e96f8e8c29a9', version: '0.8.0', level: 4 },
  { name: '0.9.0', commit: '0772726bc3b973f2fc8fc802300a79c872b68b54', version: '0.9.0', level: 4 },
  { name: '1.0.0-rc.1', commit: 'aba77218b67ddc26eddbbb05ba5b91563d257f8c', version: '1.0.0-rc.1', level: 4 },
  { name: '1.0.0-rc.2', commit: 'cc90761e4e92297024c735ec7ed33e20f5477046', version: '1.0.0-rc.2', level: 4 },
  { name: '1.0.0-rc.3', commit: '0c45b1a38bec767b12426c8b80c6b0730e95d59c', version: '1.0.0-rc.3', level: 4 },
  { name: '1.0.0', commit: 'b73cda44ddae354029b7339765df5fd1fe96ad62', version: '1.0.0', level: 4 },
  { name: '1.1.0', commit: 'ce3c6396423598842ab17e749f7ae0b4c7b37829', version: '1.1.0', level: 4 },
  { name: '1.2.0', commit: '56a94b273a7a31547bc8ccd600c805ed149c310a', version: '1.2.0', level: 4 },
  { name: '2.0.0', commit: '3008880b10755db76ac37235805887be4f440c16', version: '2.0.0', level: 4 },
  { name: '3.0.0', commit: 'ee29c0a945c60cc76fb4a3162d57e8684164522a', version: '3.0.0', level: 4 }
]

/** The oldest release whose nodes, clients, pages and sites mix with this version. */
export const OLDEST_MIXED = '2.0.0'

export function releaseNamed (name: string): Release {
  const release = releases.find((release) => release.name === name)
  if (release === undefined) throw new Error(`There is no release ${name}`)
  return release
}

/** That release, and all later ones. */
export function releasesSince (name: string): readonly Release[] {
  return releases.slice(releases.indexOf(releaseNamed(name)))
}

export function fixturePath ({ name }: Release, file: string): string {
  return `test/fixtures/released/${name}/${file}`
}
