/**
 * Fails if code for pages uses a part of JavaScript that Node.js has, but the oldest browsers of `docs/support.md` lack.
 * The compiler cannot tell, because one configuration covers servers and pages. Reads `dist`.
 */
import { build, transform } from 'esbuild'

interface Minimum {
  readonly browsers: string[]
  readonly entries: readonly string[]
  /** The built-ins that one of those browsers lacks. A name in quotes, such as the tag of a type, is no use of it. */
  readonly newerFeatures: readonly RegExp[]
}

const allPages: Minimum = {
  browsers: ['chrome140', 'firefox135', 'safari18.4'],
  entries: [
    'index.js',
    'lib/add-ons/data-page/assets.js',
    'lib/add-ons/eventual/index.js',
    'lib/add-ons/exchange/index.js',
    'lib/add-ons/lock/index.js',
    'lib/add-ons/queue/index.js',
    'lib/add-ons/schema.js',
    'lib/add-ons/table/index.js',
    'lib/net/transports/message-port.js',
    'lib/net/transports/websocket.js'
  ],
  newerFeatures: [
    /\.getOrInsert(Computed)?\(/,
    /(?<!["'`.\w])Temporal\.[A-Z]\w+[.(]/,
    /instanceof Temporal\./,
    /new (Async)?DisposableStack\b/,
    /\bError\.isError\(/,
    /\bIterator\.(concat|zip)/,
    /\bMath\.sumPrecise\(/
  ]
}

/** A live copy runs in the browsers of a site's visitors, which the site cannot choose. */
const liveClient: Minimum = {
  browsers: ['chrome100', 'firefox102', 'safari15.4'],
  entries: ['lib/add-ons/live/client/index.js'],
  newerFeatures: [
    ...allPages.newerFeatures,
    /\.(findLast|findLastIndex|toReversed|toSorted|toSpliced|with)\(/,
    /\.(union|intersection|difference|symmetricDifference|isSubsetOf|isSupersetOf|isDisjointFrom)\(/,
    /\.(isWellFormed|toWellFormed|toBase64|fromBase64|toHex|fromHex|transfer|bytes)\(/,
    /(\.(keys|values|entries)\(\)|\.matchAll\([^()]*\))\.(map|filter|flatMap|find|some|every|reduce|forEach|take|drop)\(/,
    /\bIterator\.from\(|\.toArray\(\)/,
    /\b(Object|Map)\.groupBy\(/,
    /\bArray\.fromAsync\(/,
    /\bPromise\.(withResolvers|try)\(/,
    /\bRegExp\.escape\(/,
    /\bAbortSignal\.(any|timeout)\(/,
    /\bURL\.(canParse|parse)\(/,
    /\bResponse\.json\(/,
    /\bReadableStream\.from\(|for await\([^()]* of [^()]*\.body\)/,
    /\b(requestIdleCallback|CompressionStream|DecompressionStream|TextDecoderStream|TextEncoderStream)\b/
  ]
}

/** All of these browsers have `\p{…}`. esbuild rewrites it for those that lack the newest names of Unicode scripts. */
const supported = { 'regexp-unicode-property-escapes': true }

function report (path: string, { browsers }: Minimum, excerpt: string): void {
  console.error(`${path} uses what one of ${browsers.join(', ')} lacks: ${excerpt}`)
  process.exitCode = 1
}

async function bundlesOf ({ entries }: Minimum): Promise<Array<{ path: string, text: string }>> {
  const { outputFiles } = await build({
    entryPoints: entries.map(entry => `dist/${entry}`),
    outdir: 'dist',
    outbase: 'dist',
    bundle: true,
    minifyWhitespace: true,
    minifyIdentifiers: true,
    format: 'esm',
    write: false,
    external: ['abstract-level']
  })
  return outputFiles
}

for (const minimum of [allPages, liveClient]) {
  for (const { path, text } of await bundlesOf(minimum)) {
    for (const feature of minimum.newerFeatures) {
      const index = text.search(feature)
      if (index !== -1) report(path, minimum, text.slice(Math.max(0, index - 60), index + 60))
    }
    // esbuild rewrites the syntax that a target lacks, but a site's own bundler may not.
    const written = new Set((await transform(text)).code.split('\n'))
    const { code } = await transform(text, { target: minimum.browsers, supported })
    const rewritten = code.split('\n').findLast(line => !written.has(line))
    if (rewritten !== undefined) report(path, minimum, `the syntax of ${rewritten.trim().slice(0, 120)}`)
  }
}
