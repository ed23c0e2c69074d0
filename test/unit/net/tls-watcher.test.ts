/** How the option `tls` is checked and renewed. */
import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto'
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import type { TlsOption, TlsOptions } from '../../../index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { readTls } from '../../../lib/net/tls/watcher.ts'
import { authority } from '../../interop/certificate.ts'
import { eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 60_000
const DAY_MS = 86_400_000
const root = authority()
const middle = root.intermediate('middle', { days: [-9, 200] })

function issue (from: number, to: number): { cert: string, key: string, ca: string } {
  const { cert, key } = middle.issue('node', { days: [from, to] })
  return { cert: cert + middle.cert, key, ca: root.cert }
}

function encrypted (key: string, type: 'pkcs8' | 'sec1'): string {
  return String(createPrivateKey(key).export({ type, format: 'pem', cipher: 'aes-128-cbc', passphrase: 'made up' }))
}

/** A source whose timers fire, and whose clocks move, when the test says so. */
function sourceOf (tls: TlsOption) {
  let ahead = 0
  const timers = new Set<{ at: number, fn: () => void }>()
  const setTimer = (fn: () => void, ms: number) => {
    const timer = { at: ahead + ms, fn }
    timers.add(timer)
    return { cancel () { timers.delete(timer) } }
  }
  function pass (ms: number): void {
    ahead += ms
    for (const timer of [...timers]) if (timer.at <= ahead && timers.delete(timer)) timer.fn()
  }
  const source = readTls({ tls }, { ...realEnvironment, now: () => ahead, wall: () => Date.now() + ahead, setTimer })!
  const warnings: string[] = []
  const events: string[] = []
  source.warnTo((text, event) => {
    warnings.push(text)
    events.push(event)
  })
  const isSettling = (): boolean => [...timers].some(({ at }) => at === ahead + 100)
  /** Has the source read again. `between` runs after the first read of changed files. */
  async function reread (between?: () => Promise<unknown>): Promise<void> {
    pass(1000)
    let isDone = false
    void source.current().then(() => { isDone = true })
    await eventually(() => isDone || isSettling())
    await between?.()
    for (; await eventually(() => isSettling() ? 'again' : isDone && 'done') === 'again';) pass(100)
  }
  const daysLeft = (): number => Math.round((source.stats.expiresAt! - Date.now()) / DAY_MS)
  return { source, warnings, events, pass, reread, daysLeft }
}

test('a wrong option is refused at once, and no message quotes a key', { timeout }, async (t) => {
  const good = issue(-1, 50)
  const otherType = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' })
  const cases: Array<[unknown, RegExp]> = [
    ['yes', /must be true, an object/], [() => undefined, /must be true, an object/], [{ cafile: 'x' }, /did you mean 'caFile'/],
    [{ ca: '' }, /no certificate in PEM/], [{ ca: [] }, /no certificate in PEM/], [{ ca: '/etc/ca.crt' }, /belongs into 'tls.caFile'/],
    [{ ca: root.cert + middle.cert.slice(0, 200) }, /incomplete/], [{ ca: root.cert.replace(/\n.{8}/, '\n') }, /damaged/],
    [{ cert: good.cert }, /both a certificate and its key/], [{ ...good, key: issue(-1, 1).key }, /does not belong/],
    [{ ...good, key: otherType }, /does not belong/], [{ ...good, key: good.cert }, /no private key/],
    [{ cert: good.key, key: good.cert }, /no certificate in PEM/], [{ cert: good.cert, keyFile: good.key }, /must be a path/],
    [{ cert: good.cert, keyFile: good.key.split('\n')[1] }, /cannot be read \(ENOENT\)$/], [{ caFile: '/none/ca.crt' }, /ENOENT.*ca.crt/],
    [{ ...good, ca: undefined, requestCert: true }, /needs 'tls.ca'/], [{ ...good, requestCert: 'true' }, /boolean/],
    [{ ca: btoa(good.ca) }, /base64 -d/], [{ ca: new X509Certificate(good.ca).raw }, /DER/], [{ ca: good.key }, /type PRIVATE KEY/],
    [{ ...good, key: good.key.slice(0, 150) }, /incomplete private key/], [{ ...good, key: encrypted(good.key, 'pkcs8') }, /encrypted/],
    [{ mode: 'on' }, /allow, prefer, require/], [{ ca: good.ca, caFile: 'ca.crt' }, /not both/], [{ pfx: Buffer.of(1) }, /cannot be used/]
  ]
  for (const [tls, pattern] of cases) {
    t.throws(() => readTls({ tls: tls as TlsOption }), (error: Error) =>
      error instanceof TypeError && pattern.test(error.message) && !error.message.includes(good.key.split('\n')[1]!), String(pattern))
  }
  t.deepEqual([undefined, null, false].map(tls => readTls({ tls })), [null, null, null])
  t.equal(sourceOf(issue(-1, 300)).daysLeft(), 200, 'an issuer that expires sooner counts')
})

test('files that are missing, partial, mismatched or not valid never replace good ones', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  const files = { certFile: join(directory, 'cert'), keyFile: join(directory, 'key'), caFile: join(directory, 'ca') }
  const write = (contents: Record<string, string | Buffer>) =>
    Promise.all(Object.entries(contents).map(([name, content]) => writeFile(join(directory, name), content)))
  const [old, next] = [issue(-1, 50), issue(-1, 90)]
  await write(old)
  const { source, warnings, reread, daysLeft } = sourceOf(files)
  await source.serve()
  const cuts = Object.entries(next).flatMap(([name, text]) => [0, 40, text.length - 10].map(end => ({ [name]: text.slice(0, end) })))
  const leafOnly = { cert: next.cert.replace(middle.cert, '') }
  for (const damage of [...cuts, leafOnly, { key: old.key }, { cert: old.cert }, { ca: authority().cert }, issue(-3, -2), issue(2, 90)]) {
    await write({ ...next, ...damage })
    await reread()
    t.deepEqual([daysLeft(), typeof source.stats.renewalError], [50, 'string'], String(source.stats.renewalError))
  }
  await write(next)
  await reread()
  t.deepEqual([daysLeft(), source.stats.renewalError], [90, null])

  await rm(files.keyFile)
  warnings.length = 0
  await reread()
  await reread()
  t.match(warnings.join('\n'), /^The TLS certificate is not renewed.*ENOENT\)$/, 'one warning')

  const bundle = old.ca + authority('second').cert
  await write(old)
  await reread(() => write({ ca: bundle }))
  t.equal((await source.current()).contextOptions.ca, bundle, 'a file that is still being written is read again')

  await write({ ...next, cert: Buffer.from(`\uFEFF${next.cert.replaceAll('\n', '\r\n')}`, 'utf16le'), key: `\uFEFF${next.key}` })
  await reread()
  t.equal(daysLeft(), 90, 'as Windows saves them')
})

test('a certificate that is not valid yet is adopted when its time comes', { timeout }, async (t) => {
  let tls = issue(-1, 50)
  const { source, events, reread, daysLeft, pass } = sourceOf(() => tls)
  tls = issue(2, 90)
  await reread()
  t.deepEqual([daysLeft(), events], [50, ['tls-not-renewed']])
  pass(3 * DAY_MS)
  await reread()
  t.deepEqual([daysLeft(), source.stats.renewalError], [90, null])
})

test('PEM works in each layout and order', { timeout }, async (t) => {
  const { cert, key } = middle.issue('node')
  const chain = [cert, middle.cert, root.cert]
  const cases = [[key, [2, 1, 0]], [encrypted(key, 'sec1'), [1, 0, 2]], [encrypted(key, 'pkcs8'), [0, 1, 2]]] as const
  for (const lineBreak of ['\n    ', ' \r\n\t', '\r', '\n\n', ' ', '\\n', '\\r\\n', '\n\u00a0']) {
    const saved = (text: string): string => `\n${text}`.replaceAll('\n', lineBreak)
    for (const [key, order] of cases) {
      const cert = saved(order.map(i => chain[i]).join(''))
      const { source, warnings } = sourceOf({ cert, key: Buffer.from(saved(key)), ca: saved(root.cert), passphrase: 'made up' })
      await source.serve()
      t.deepEqual([warnings, (await source.current()).contextOptions.cert], [[], chain.join('')], JSON.stringify([lineBreak, order]))
    }
  }
})

test('what peers would refuse is a warning at the start, and replaces only what has the same defect', { timeout }, async (t) => {
  const names = ['db1']
  const hosts = { address: { host: 'db1', port: 1 }, peers: [{ host: 'db2', port: 1 }], discovery: [] }
  const kinds: Array<[make: () => TlsOptions, reason: RegExp | null]> = [
    [() => root.issue('node', { names }), null],
    [() => ({ ...middle.issue('node', { names }), ca: middle.cert }), null],
    [() => middle.issue('node', { names }), /not from a trusted/],
    [() => root.issue('node', { names, isServerOnly: true }), /does not allow this use/],
    [() => root.issue('node', { names: ['db2'] }), /not valid for the name db1/],
    [() => ({ ...root.issue('node', { names }), sigalgs: 'rsa_pss_rsae_sha256' }), /handshake failed/]
  ]
  for (const [make, reason] of kinds) {
    let tls = make()
    const { source, warnings, events, reread } = sourceOf(() => ({ ca: root.cert, requestCert: true, ...tls }))
    await Promise.all([source.serve(hosts), source.serve()])
    t.deepEqual(events, reason === null ? [] : ['tls-self-test'])
    t.match(warnings.join(), reason ?? /^$/)
    const adopted: boolean[] = []
    for (tls of [make(), root.issue('node', { names }), make()]) {
      await reread()
      adopted.push((await source.current()).contextOptions.cert === tls.cert)
    }
    t.deepEqual(adopted, [true, true, reason === null])
    t.match(source.stats.renewalError ?? '', reason ?? /^$/)
  }
})

test('a renewal that drops the trusted authority is adopted, with one warning', { timeout }, async (t) => {
  const [sibling, other] = [root.intermediate('sibling'), authority('other')]
  function from (issuer: typeof root, ...trusted: Array<typeof root>): TlsOptions {
    const { cert, key } = issuer.issue('node', { days: [-1, 50] })
    return { cert: cert + issuer.cert, key, ca: trusted.map(({ cert }) => cert).join('') }
  }
  const partial = { allowPartialTrustChain: true }
  const cases: Array<[name: string, warnings: number, steps: TlsOptions[]]> = [
    ['another intermediate', 1, [from(middle, middle), from(sibling, sibling), from(sibling, sibling)]],
    ['another root', 1, [from(root, root), from(other, other)]],
    ['a root beside an intermediate', 1, [from(middle, middle), from(other, middle, other)]],
    ['the same with partial chains', 0, [from(middle, middle), { ...from(other, middle, other), ...partial }]],
    ['the same intermediate', 0, [from(middle, middle), from(middle, middle)]],
    ['another intermediate of the trusted root', 0, [from(middle, root), from(sibling, root)]],
    ['the root in place of an intermediate', 0, [from(middle, middle), from(sibling, root)]],
    ["the manual's steps", 0, [from(root, root), from(root, root, other), from(other, root, other), from(other, other)]]
  ]
  for (const [name, count, steps] of cases) {
    let tls = steps[0]!
    const { source, warnings, reread } = sourceOf(() => ({ ...tls, requestCert: true }))
    await source.serve()
    for (tls of steps.slice(1)) await reread()
    await reread()
    t.deepEqual(warnings.map(text => /no longer trust the authority/.test(text) || text), Array(count).fill(true), name)
    t.equal((await source.current()).contextOptions.cert, tls.cert, 'the last certificate is in use')
  }
})

test('a revoked renewal is refused, but a revocation is never held back', { timeout }, async (t) => {
  const present = root.issue('node', { days: [-1, 50] })
  const next = root.issue('node', { days: [-1, 90] })
  let tls = { ...present, crl: root.crl(next.cert) }
  const { source, events, reread, daysLeft } = sourceOf(() => ({ ...tls, ca: root.cert, requestCert: true }))
  await source.serve()
  tls = { ...tls, ...next }
  await reread()
  t.deepEqual([daysLeft(), events.splice(0)], [50, ['tls-not-renewed']])
  t.match(source.stats.renewalError ?? '', /revoked/i)
  tls = { ...present, crl: root.crl(present.cert) }
  await reread()
  t.deepEqual([(await source.current()).contextOptions.crl, events], [tls.crl, ['tls-self-test']])
})

test('with a revocation list, a chain is verified up to its root', { timeout }, async (t) => {
  // The third authority lacks its root. Without a list, chains could then end at any authority.
  const ca = root.cert + middle.cert + authority('other').intermediate('issuing').cert
  for (const [ofRoot, warning] of [[root.crl(), /^$/], [root.crl(middle.cert), /revoked/i]] as const) {
    const { source, warnings } = sourceOf({ ...middle.issue('node'), ca, crl: [ofRoot, middle.crl()], requestCert: true })
    await source.serve()
    t.match(warnings.join(), warning)
  }
})

test('a renewal may drop a name that peers do not need', { timeout }, async (t) => {
  for (const [host, discovery] of [['localhost', []], ['10.0.0.1', [{ dns: 'db', port: 1 }]]] as const) {
    let tls = root.issue('node', { names: [host, 'db'] })
    const { source, warnings, reread, daysLeft } = sourceOf(() => ({ ...tls, ca: root.cert }))
    await source.serve({ address: { host, port: 1 }, peers: [], discovery })
    tls = root.issue('node', { names: ['db'], days: [-1, 90] })
    await reread()
    t.deepEqual([daysLeft(), warnings], [90, []])
  }
})

test('a volume of Kubernetes is renewed at rest, and an expiry is a warning once a day', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  async function publish (version: string, contents: Record<string, string>): Promise<void> {
    await mkdir(join(directory, version))
    for (const [name, text] of Object.entries(contents)) await writeFile(join(directory, version, name), text)
    await symlink(version, join(directory, '..data_tmp'))
    await rename(join(directory, '..data_tmp'), join(directory, '..data'))
  }
  await publish('..1', issue(-1, 20))
  for (const name of ['cert', 'key']) await symlink(join('..data', name), join(directory, name))
  const { source, warnings, events, pass, daysLeft } = sourceOf({ certFile: join(directory, 'cert'), keyFile: join(directory, 'key') })
  const watch = source.watch()
  const expiries = (): string[] => warnings.flatMap(text => /expires|has expired/.exec(text) ?? [])
  for (const days of [1, 6, 0.1, 1, 13]) pass(days * DAY_MS)
  t.deepEqual([expiries(), source.stats.expiresSoon], [['expires', 'expires', 'has expired'], true])
  t.deepEqual(events, ['tls-expiring', 'tls-expiring', 'tls-expired'])
  await publish('..2', issue(-1, 90))
  await rm(join(directory, '..1'), { recursive: true })
  await eventually(() => {
    pass(1000)
    return daysLeft() === 90
  })
  t.equal(source.stats.expiresSoon, false)
  watch.cancel()
})

test('the warning of an expiry names the authority, if that expires first on the best path', { timeout }, async (t) => {
  const cases = [[5, 90, 90, 'top'], [90, 5, 90, 'middle'], [5, 3, 90, 'middle'], [5, 90, 3, null], [90, 90, 5, null], [90, 90, 90]] as const
  for (const [topDays, middleDays, ownDays, name] of cases) {
    const top = authority('top', { days: [-1, topDays] })
    const middle = top.intermediate('middle', { days: [-1, middleDays] })
    const { cert, key } = middle.issue('node', { days: [-1, ownDays] })
    const { source, warnings, events, pass } = sourceOf({ cert: cert + middle.cert, key, ca: [authority('top', { days: [-1, 2] }).cert, top.cert] })
    for (const days of [0, 0, 6]) {
      pass(days * DAY_MS)
      await source.current()
    }
    const what = name === null ? 'The TLS certificate' : `The TLS certificate of the authority 'CN=${name}'`
    t.deepEqual(warnings.map(text => text.split(' at 2')[0]), name === undefined ? [] : [`${what} expires`, `${what} has expired`])
    t.deepEqual(events, name === undefined ? [] : ['tls-expiring', 'tls-expired'])
  }
})

test('a function that hangs or fails delays a connection only briefly, and is asked again', { timeout }, async (t) => {
  const answers: Array<() => TlsOptions | Promise<TlsOptions>> = [
    () => issue(-1, 50), () => new Promise(() => {}), () => { throw new Error('sealed') }, () => ({}), async () => issue(-1, 90)
  ]
  const { source, pass, reread, daysLeft } = sourceOf(() => answers.shift()!())
  await source.current()
  t.equal(answers.length, 4, 'at most once a second')
  pass(1000)
  const waiting = source.current()
  pass(250)
  t.equal(await waiting, await source.current())
  pass(30_000)
  t.match(await eventually(() => source.stats.renewalError), /within 30 s/)
  for (const error of ['sealed', "The option 'tls' no longer has a certificate"]) {
    await reread()
    t.deepEqual([daysLeft(), source.stats.renewalError], [50, error])
  }
  await reread()
  t.deepEqual([daysLeft(), source.stats.renewalError], [90, null])
})
