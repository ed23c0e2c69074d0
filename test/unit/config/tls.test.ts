/** How the option `tls` is checked and renewed. */
import { generateKeyPairSync } from 'node:crypto'
import { mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import type { TlsOption, TlsOptions } from '../../../index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { readTls } from '../../../lib/config/tls/source.ts'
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
  source.warnTo(text => warnings.push(text))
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
  return { source, warnings, pass, reread, daysLeft }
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
  const { source, warnings, reread, daysLeft, pass } = sourceOf(files)
  await source.serve()
  const cuts = Object.entries(next).flatMap(([name, text]) => [0, 40, text.length - 10].map(end => ({ [name]: text.slice(0, end) })))
  const leafOnly = { cert: next.cert.replace(middle.cert, '') }
  for (const damage of [...cuts, leafOnly, { key: old.key }, { cert: old.cert }, { ca: authority().cert }, issue(-3, -2), issue(2, 90)]) {
    await write({ ...next, ...damage })
    await reread()
    t.deepEqual([daysLeft(), typeof source.stats.renewalError], [50, 'string'], String(source.stats.renewalError))
  }
  pass(3 * DAY_MS)
  await reread()
  t.deepEqual([daysLeft(), source.stats.renewalError], [90, null], 'unchanged files are tried again')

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
  const { source, warnings, pass, daysLeft } = sourceOf({ certFile: join(directory, 'cert'), keyFile: join(directory, 'key') })
  const watch = source.watch()
  const expiries = (): string[] => warnings.flatMap(text => /expires|has expired/.exec(text) ?? [])
  for (const days of [1, 6, 0.1, 1, 13]) pass(days * DAY_MS)
  t.deepEqual([expiries(), source.stats.expiresSoon], [['expires', 'expires', 'has expired'], true])
  await publish('..2', issue(-1, 90))
  await rm(join(directory, '..1'), { recursive: true })
  await eventually(() => {
    pass(1000)
    return daysLeft() === 90
  })
  t.equal(source.stats.expiresSoon, false)
  watch.cancel()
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
