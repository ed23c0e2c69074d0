/** Configuration as people type it, or get it from files and variables: generated, with fixed seeds. */
import * as fc from 'fast-check'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import type { ReplicatorOptions } from '../../../index.ts'
import { readKey } from '../../../lib/add-ons/folders/seal.ts'
import { readTime } from '../../../lib/add-ons/archive/time.ts'
import { durationOf } from '../../../lib/tools/command/command.ts'
import { readAge } from '../../../lib/tools/command/archive.ts'
import { exchange } from '../../../lib/add-ons/exchange/index.ts'
import { readOptions } from '../../../lib/replicator/read-options.ts'
import { oneSeed } from '../../support/seeds.ts'

const timeout = 60_000

/** Each with the way that a message shows it. */
const blanks = new Map([[' ', ' '], ['\t', '\\t'], ['\n', '\\n'], ['\r\n', '\\r\\n'], ['\u00a0', '\\u{a0}'], ['\ufeff', '\\u{feff}']])
const blank = fc.constantFrom(...blanks.keys())
const padding = fc.oneof(fc.constant(''), blank)
const padded = fc.tuple(padding, padding).map(([before, after]) => (text: string | number) => `${before}${text}${after}`)
const word = fc.stringMatching(/^[a-zA-Z][\w-]{0,10}$/)
const host = fc.oneof(word, fc.domain(), fc.ipV4(), fc.ipV6(), fc.constant('fe80::1%eth0'))
const port = fc.integer({ min: 1, max: 65_535 })
const inBrackets = (host: string): string => host.includes(':') ? `[${host}]` : host
const transport = (): never => { throw new Error('not dialled') }

async function holds<T extends unknown[]> (t: Test, what: string, property: fc.Property<T>): Promise<void> {
  await fc.assert(property, { seed: oneSeed(1), numRuns: 200 })
  t.pass(what)
}

function same (a: unknown, b: unknown): boolean { return JSON.stringify(a) === JSON.stringify(b) }

function refusal (call: () => unknown): string {
  try {
    call()
    return ''
  } catch (error) {
    return (error as Error).message
  }
}

function warningsOf (options: ReplicatorOptions): string[] {
  const warnings: string[] = []
  readOptions(options, warning => warnings.push(warning))
  return warnings
}

test('every spelling of an address means the same peer', { timeout }, async (t) => {
  await holds(t, 'as a peer, and as the own address', fc.property(host, port, padded, (host, port, pad) => {
    const spellings = [pad(`${inBrackets(host)}:${port}`), { host: pad(inBrackets(host)), port: pad(port) }, { host, port }]
    const own = readOptions({ host: pad(host), port: pad(port), peers: spellings })
    return spellings.every(peer => same(readOptions({ peers: [peer] }).peers, [{ host, port }])) &&
      same([own.address, own.peers], [{ host, port }, []]) &&
      same(readOptions({ transport, peers: spellings.slice(0, 1) }).peers, [{ host, port }]) &&
      warningsOf({ peers: spellings }).length === 0
  }))
  await holds(t, 'by name', fc.property(word, port, padded, (dns, port, pad) =>
    same(readOptions({ peers: [{ dns: pad(dns), port: pad(port) }] }).discovery, [{ dns, port }])))
})

test('what is not one address is refused, and shown', { timeout }, async (t) => {
  await holds(t, 'a peer', fc.property(word, fc.ipV6(), port, (name, ipv6, port) => {
    const one = `${name}:${port}`
    const wrong = ['', name, `${name}:`, `:${port}`, `${port}`, `${ipv6}:${port}`, `[${ipv6}]`, `tcp://${one}`, `${one}/x`,
      `${one},${one}`, `${name},${one}`, `${one} ${one}`, `${name} :${port}`, `"${one}"`, `${name}:-${port}`]
    return wrong.every(text => {
      const message = refusal(() => readOptions({ peers: [one, text] }))
      return message.includes("'peers[1]'") && message.endsWith(`not '${text}'`)
    })
  }))
  await holds(t, 'a port', fc.property(port, port => {
    const wrong = ['', ' ', '0', `${port + 65_535}`, `${port}.0`, `${port}x`, `0x${port}`, `${port}e0`, `-${port}`, `1 ${port}`, `tcp://10.0.0.1:${port}`]
    return wrong.every(text => refusal(() => readOptions({ port: text })).endsWith(`'port' must be an integer from 1 to 65535, not '${text}'`))
  }))
  for (const options of [{ peers: ['tcp://me:pass/word@db1:3000'] }, { port: 'me:password@db1:3000' }]) {
    t.match(refusal(() => readOptions(options)), /not '(tcp:\/\/)?db1:3000'$/, 'a password is not shown')
  }
})

test('stray whitespace is shown', { timeout }, async (t) => {
  await holds(t, 'within a host', fc.property(word, blank, (name, blank) =>
    refusal(() => readOptions({ host: `${name}${blank}x`, port: 1 })).includes(`'${name}${blanks.get(blank)}x'`)))
  await holds(t, 'around what is used as it is', fc.property(word, blank, fc.boolean(), (name, blank, isBefore) => {
    const [text = '', shown] = [blank, blanks.get(blank)].map(stray => isBefore ? `${stray}${name}` : `${name}${stray}`)
    const all: ReplicatorOptions[] = [{ name: text }, { replaces: text }, { transport, peers: [{ host: text, port: 1 }] }]
    return readOptions({ name: text }).name === text &&
      all.every(options => same(warningsOf(options).map(warning => warning.endsWith(`'${shown}'`)), [true]))
  }))
  t.same(['db 1', 'büro', '👩‍💻'].flatMap(name => warningsOf({ name })), [], 'other names get no warning')
})

test('a name that was stored with whitespace keeps opening', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, error: t.fail, warn: (text: string) => { warnings.push(text) } }
  for (const name of ['db1\n', 'db1\n', 'db1']) {
    const replicator = Replicator(db, { name, logger })
    await replicator.ready()
    t.equal(replicator.stats().name, 'db1\n')
    await replicator.release()
  }
  t.match(warnings[0] ?? '', /^quorum-level \(db1\\n\): The option 'name' has stray whitespace.*'db1\\n'$/)
  t.match(warnings.at(-1) ?? '', /joined as 'db1\\n'/)
})

test('a key is its hex digits, and a secret all of its bytes', { timeout }, async (t) => {
  await holds(t, 'a key', fc.property(fc.uint8Array({ minLength: 32, maxLength: 32 }), padded, (key, pad) => {
    const hex = Buffer.from(key).toString('hex')
    const spellings = [key, pad(hex), pad(hex.toUpperCase()), Buffer.from(pad(hex)), Buffer.from(`\ufeff${pad(hex)}`, 'utf16le')]
    const wrong = [pad(hex.slice(1)), pad(`${hex}0`), `${hex.slice(0, 32)} ${hex.slice(32)}`, hex.slice(32), Uint8Array.of(...key, 10)]
    return spellings.every(spelling => Buffer.from(key).equals(readKey(spelling) as Uint8Array)) &&
      wrong.every(spelling => refusal(() => readKey(spelling)).includes("'key'"))
  }))
  await holds(t, 'a secret', fc.property(fc.string({ minLength: 16 }), padded, (text, pad) =>
    [pad(text), Buffer.from(pad(text)), [pad(text)]].every(secret => Buffer.from(pad(text)).equals(readOptions({ secret }).secrets[0] as Uint8Array))))
  await holds(t, 'the id of a cluster', fc.property(padded, pad => readOptions({ cluster: pad('c1'.repeat(16)) }).cluster === 'c1'.repeat(16)))
})

test('--keep', { timeout }, async (t) => {
  const units = Object.entries({ '': 24, d: 24, D: 24, ' days': 24, day: 24, h: 1, ' hours': 1, w: 168, ' Weeks': 168 })
  await holds(t, 'ages', fc.property(fc.integer({ min: 1, max: 99_999 }), padded, (count, pad) =>
    units.every(([unit, hours]) => readAge(pad(`${count}${unit}`)) === count * hours * 3_600_000) &&
    ['', 'd', '0', '0d', `-${count}`, `${count}M`, `${count}y`, `${count}.000`, `${count},5d`, `${count}d1`]
      .every(text => refusal(() => readAge(text)).endsWith(`not '${text}'`))))
  t.match(refusal(() => readAge('6m')), /m means minutes/, 'what may be meant as months is refused')
})

test('--ttl, --keep and "ago" have one grammar', { timeout }, async (t) => {
  const now = new Date(1e12)
  const hours = { '90m': 1.5, '1w': 168, '1h30m': 1.5, '1.5 days': 36, '2 Weeks 1d': 360, '7200s': 2, '3600000ms': 1 }
  for (const [text, count] of Object.entries(hours)) {
    const read = [durationOf('ttl', text), readAge(text), now.getTime() - Number(readTime(`${text} ago`, now))]
    t.deepEqual(read, read.map(() => count * 3_600_000), text)
  }
  for (const text of ['', '30', '0s', '0.1ms', '1M', '1y', '-1h', '1h30', `${'9'.repeat(400)}d`]) {
    t.match(refusal(() => durationOf('ttl', text)), /--ttl takes a time with its unit/, text.slice(0, 9))
  }
})

test('listen() and addPeer() take strings, too', { timeout }, async (t) => {
  const [a, b] = [Replicator(new MemoryLevel()), Replicator(new MemoryLevel(), { role: 'observer' })]
  const [here, there] = [exchange(Replicator(new MemoryLevel()), { gte: '', site: 'here' }), exchange(a, { gte: '', site: 'there' })]
  t.teardown(async () => { for (const part of [here, there, b, a]) await part.close() })
  await a.db.put('key', 'value')
  b.addPeer(`127.0.0.1:${(await a.listen('0\n')).address.port}`)
  t.equal(await b.db.get('key'), 'value')
  here.addPeer(`127.0.0.1:${(await there.listen({ host: '127.0.0.1', port: '0' })).address.port}`)
  await here.flush()
  t.equal(here.stats().keys, 1)
  for (const part of [a, there]) t.match(await part.listen('db.sock').then(String, String), /^TypeError: .*'port'.*'db.sock'/)
})
