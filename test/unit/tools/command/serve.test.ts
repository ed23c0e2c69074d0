import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import { AccessList, clientSecrets } from '../../../../lib/tools/command/serve/access-list.ts'
import type { Flags } from '../../../../lib/tools/command/serve/options.ts'
import { readSettings } from '../../../../lib/tools/command/serve/options.ts'
import { adminToken, memberSecrets } from '../../../../lib/tools/command/serve/secrets.ts'
import { runCommand } from '../../../support/run-command.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 30_000
const secret = '0123456789abcdef0123'
const flags = (given: Partial<Flags> = {}): Flags => ({ 'secret-file': [], monitors: [], ...given }) as Flags

test('serve: what a command line means', { timeout }, async (t) => {
  const alone = readSettings([], flags(), {})
  t.deepEqual([alone.endpoint, alone.monitor], [{ host: '127.0.0.1', port: 3000 }, { host: '127.0.0.1', port: 9000 }])
  t.equal(alone.replicator.autopilot, undefined)

  const cluster = 'a'.repeat(32)
  const words = ['db-1.db:3000, db-10.db:3000', 'dns:db.example:3000', 'srv:_db._tcp.example', 'dns:3000']
  const pod = readSettings(words, flags({ name: 'db-1', monitor: '[::1]:9001' }), { QUORUM_LEVEL_CLUSTER: `${cluster}\n` })
  t.deepEqual(pod.replicator.peers?.slice(2), [{ dns: 'db.example', port: 3000 }, { srv: '_db._tcp.example' }, { host: 'dns', port: 3000 }])
  t.deepEqual([pod.replicator.host, pod.replicator.cluster, pod.replicator.autopilot], ['db-1.db', cluster, { members: 3 }])
  t.deepEqual([pod.endpoint, pod.monitor], [{ port: 3000 }, { host: '::1', port: 9001 }])
})

test('serve: secrets as people save them', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'secret')
  const texts = [secret, `${secret}\n`, `${secret}\r\n`, `${secret}\r`, `\uFEFF${secret}\r\n`, `  ${secret} \n\n`]
  const utf16 = Buffer.from(`\uFEFF${secret}\r\n`, 'utf16le')
  for (const bytes of [...texts.map(text => Buffer.from(text)), utf16, Buffer.from(utf16).swap16()]) {
    await writeFile(file, bytes)
    const both = bytes.toString() === secret ? [bytes] : [Buffer.from(secret), bytes]
    t.deepEqual(await memberSecrets(flags({ 'secret-file': [file] }), false, {}), both)
    t.deepEqual(await memberSecrets(flags({ 'secret-file': [file], 'exact-secret': true }), false, {}), [...both].reverse())
    const accepted = (await new AccessList(clientSecrets, file, [], {}).read()).flatMap(({ secret, aliases }) => [secret, ...aliases])
    t.deepEqual(accepted.slice(0, both.length), both)
    t.equal(await adminToken(flags({ 'token-file': file }), {}), secret)
  }
  await writeFile(file, Buffer.concat([Buffer.from(`\uFEFF${secret}`, 'utf16le'), Buffer.from('\n')]))
  const list = new AccessList(clientSecrets, file, [], {})
  t.match(await list.read().then(() => 'accepted', String), /Save it as UTF-8/, 'a byte appended to UTF-16 joins no secret')
  const binary = Buffer.from(`\n${'80'.repeat(20)}\n`.replaceAll('80', '\x80'), 'latin1')
  await writeFile(file, binary)
  t.deepEqual(await memberSecrets(flags({ 'secret-file': [file] }), false, {}), [binary], 'random bytes are not trimmed')
  const env = { QUORUM_LEVEL_SECRET: secret, QUORUM_LEVEL_SECOND_SECRET: `${secret}2`, QUORUM_LEVEL_ADMIN_TOKEN: '' }
  t.deepEqual((await memberSecrets(flags(), false, env)).map(String), [secret, `${secret}2`])
  t.equal(await adminToken(flags(), env), undefined)
  t.notDeepEqual(await memberSecrets(flags(), true, {}), await memberSecrets(flags(), true, {}))
  const lines = `${secret} read-only sublevel=a # reports\n${secret}2 read-write`
  const clients = await new AccessList(clientSecrets, undefined, [], { QUORUM_LEVEL_CLIENTS: lines }).read()
  t.deepEqual(clients.map(({ readOnly, sublevel }) => [readOnly, sublevel]), [[true, ['a']], [false, undefined]])
})

test('serve: a wrong command line is refused before anything is made', { timeout }, async (t) => {
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
  const listeners = signals.flatMap(signal => process.listeners(signal))
  const root = await tempDirectory(t)
  const files = { secret, short: 'short', variable: '$(DATABASE_PASSWORD)\r\n', typo: `${secret}x readonly`, twice: `${secret}x read-write\n${secret}x read-only` }
  for (const [name, text] of Object.entries(files)) await writeFile(join(root, name), text)
  const peer = '127.0.0.1:1'
  const cases: Array<[string, RegExp]> = [
    [peer, /The directory comes first/],
    ['@data db1', /A peer is like/],
    ['@data ,', /The list of peers is empty/],
    ['@data --members 3', /need peers/],
    [`@data ${peer} --members 2`, /--members takes 3 to 63/],
    [`@data ${[1, 2, 3, 4].map(port => `127.0.0.1:${port}`).join()}`, /say with --members/],
    ['@data --port tcp://127.0.0.1:3000', /--port takes a port/],
    ['@data --monitor 3000', /must differ/],
    [`@data ${peer}`, /Give the members' secret/],
    [`@data ${peer} --secret-file @secret`, /Give the clients' secrets/],
    [`@data ${peer} --secret-file @secret --cluster 7`, /32 hex digits/],
    ['@data --secret-file @missing', /--secret-file cannot be read \(ENOENT\)(?!.*missing)/s],
    ['@data --secret-file @short', /is too short/],
    ['@data --token-file @short', /The admin token in/],
    ['@data --secret-file @secret --clients-file @secret', /must differ from the members' secret/],
    ['@data --token-file @secret --clients-file @secret', /and the admin token/],
    ...['secret', 'token', 'clients', 'data-tokens'].map((kind): [string, RegExp] => [`@data --${kind}-file @variable`, /name of a variable/]),
    ['@data --clients-file @typo', /line 1 of .* only read-write, read-only and sublevel=NAME/],
    ['@data --clients-file @twice', /line 2 of .* is also in line 1/],
    ['@data --archive off', /leave out --archive/],
    ['@data --keep 30d', /--keep needs --archive/],
    ['@data --archive @data/backup', /must not be inside/],
    ['@', /holds other files/]
  ]
  for (const [line, expected] of cases) {
    const { code, stderr } = await runCommand(['serve', ...line.split(' ').map(word => word.replace('@', `${root}/`))])
    t.ok(code === 2 && expected.test(stderr) && !stderr.includes(secret), `${line}: ${stderr}`)
    for (const signal of signals) {
      for (const listener of process.listeners(signal)) if (!listeners.includes(listener)) process.off(signal, listener)
    }
  }
  t.deepEqual((await readdir(root)).sort(), Object.keys(files).sort())
})

test('serve: the size of the read cache', { timeout }, async (t) => {
  const sizeOf = (text?: string) => readSettings([], flags({ 'cache-bytes': text }), {}).replicator.cacheBytes
  t.deepEqual([undefined, '0', ' Off', '8000000', '8MB', '1.5 MiB '].map(sizeOf), [undefined, 0, 0, 8e6, 8e6, 1_572_864])
  for (const text of ['', '-1', 'Infinity', '8MB/s', 'large']) t.throws(() => sizeOf(text), /--cache-bytes takes a size/, text)
  t.throws(() => sizeOf('9000GB'), /--cache-bytes takes at most \d+MiB/)
})

test('serve: the rate of scrubs', { timeout }, async (t) => {
  const rateOf = (text?: string) => readSettings([], flags({ 'scrub-bytes-per-second': text }), {}).replicator.scrubBytesPerSecond
  t.deepEqual(
    [undefined, '8000000', ' 8MB', '8m', '1.5 MiB/s', '64KiB', '1G', 'infinity'].map(rateOf),
    [undefined, 8e6, 8e6, 8e6, 1_572_864, 65_536, 1e9, Infinity]
  )
  for (const text of ['', '8', '0', '64kB', '-8MB', '8Mbit', 'fast']) t.throws(() => rateOf(text), /takes a size from 64KiB/, text)
})
