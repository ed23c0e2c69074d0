/** Peers refuse each other unless every version takes the same bytes from a file. Needs the git history. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { readKey } from '../../lib/add-ons/folders/seal.ts'
import { withFilesSync } from '../../lib/net/tls/files.ts'
import { secretFormsOf } from '../../lib/tools/command/secret.ts'
import { AccessList, clientSecrets } from '../../lib/tools/command/serve/access-list.ts'
import type { Flags } from '../../lib/tools/command/serve/options.ts'
import { adminToken, memberSecrets } from '../../lib/tools/command/serve/secrets.ts'
import { authority } from '../interop/certificate.ts'
import { importReleased } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'
import { tempDirectory } from '../support/toolkit.ts'

const timeout = 120_000
const current = { readKey, withFilesSync, secretFormsOf, AccessList, clientSecrets, adminToken, memberSecrets }
type Version = typeof current

const loadReleased = (): Promise<Version> => importReleased<Version>(releaseNamed(OLDEST_MIXED), [
  'lib/add-ons/folders/seal.ts', 'lib/net/tls/files.ts', 'lib/tools/command/secret.ts',
  'lib/tools/command/serve/access-list.ts', 'lib/tools/command/serve/secrets.ts'
])

const hex = '5f2a8c0e4b6d1937a5c3e1f0d8b6a492c81d4f6a0e2b5937d1f3a5c7e9b08642'
const edits: Array<(text: string) => string> = [
  text => text,
  text => text.trim(),
  text => text.replaceAll('\n', '\r\n'),
  text => text.replace('\n', '\r\n'),
  text => text.replaceAll('\n', '\r'),
  text => text.replaceAll('\n', '  \n'),
  text => `\n  \n${text}\n\n`
]
const encoders: Array<(text: string) => Buffer> = [
  text => Buffer.from(text),
  text => Buffer.from(`\uFEFF${text}`),
  text => Buffer.from(`\uFEFF${text}`, 'utf16le')
]
const bigEndian = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16()
const savedForms = (text: string, savers = encoders): Buffer[] => edits.flatMap(edit => savers.map(save => save(edit(text))))
const hexOf = (secrets: readonly Buffer[]): string[] => secrets.map(secret => secret.toString('hex'))

async function secretsIn (version: Version, file: string): Promise<unknown[]> {
  const flags = { 'secret-file': [file], 'token-file': file } as unknown as Flags
  return await Promise.all([
    version.memberSecrets(flags, false, {}).then(hexOf),
    version.secretFormsOf(file, {}).then(hexOf),
    version.adminToken(flags, {}),
    new version.AccessList(version.clientSecrets, file, [], {}).read()
      .then(entries => entries.map(({ secret, aliases, readOnly }) => [hexOf([secret, ...aliases]), readOnly]))
  ].map(reading => reading.catch((error: Error) => error.constructor.name.replace(/\d+$/, ''))))
}

test('a file of secrets or tokens gives the bytes that it gave in the oldest release that mixes', { timeout }, async (t) => {
  const [released, file] = [await loadReleased(), join(await tempDirectory(t), 'secret')]
  const texts = [
    `${hex}\n`, 'пароль-pässwörd-€-😀-0123456789\n', `\uFEFF${hex}\n`, `${hex.slice(32)}\n${hex} read-only\n`,
    `# shop\n${Buffer.from(hex, 'hex').toString('base64')}\n`, `${hex} # shop\n\n${hex.slice(32)}\n`
  ]
  const savers = [...encoders, ...(['utf16le', 'latin1'] as const).map(name => (text: string) => Buffer.from(text, name))]
  // Random bytes may begin like the byte order mark of UTF-8, and end like whitespace or half a character.
  const binary: Buffer[] = ['', '0a', 'efbbbf'].flatMap(head =>
    ['', '0a', '0a00', '000a', '00d8', 'd800', '00d841'].map(tail => Buffer.from(head + hex + tail, 'hex')))
  const saved = texts.flatMap(text => savedForms(text, savers))
  const differing: string[] = []
  const appended = saved.filter(bytes => bytes[0] !== 0xff).map(bytes => Buffer.concat([bytes, Buffer.from('\n')]))
  for (const bytes of [...saved, ...appended, ...binary]) {
    writeFileSync(file, bytes)
    const [expected, actual] = [await secretsIn(released, file), await secretsIn(current, file)]
    // A list of clients must be text, and that release did not end its lines at a CR alone.
    if (binary.includes(bytes) || /\r(?!\0?\n)\0?[^\0]/.test(bytes.toString('latin1'))) for (const results of [expected, actual]) results.pop()
    if (!isDeepStrictEqual(actual, expected)) differing.push(bytes.toString('hex'))
  }
  t.deepEqual(differing, [])
})

test('nodes of both releases connect with a file in big-endian or malformed UTF-16', { timeout }, async (t) => {
  const [released, file] = [await loadReleased(), join(await tempDirectory(t), 'secret')]
  const flags = { 'secret-file': [file] } as unknown as Flags
  const binary = ['fffe', 'fffe0000', 'feff', 'feff00'].flatMap(head =>
    ['', '0a', '0a00', '000a', '00d8', 'd800', '00d841'].map(tail => Buffer.from(head + hex + tail, 'hex')))
  const strangers: string[] = []
  for (const bytes of [...savedForms(`${hex}\n`, [bigEndian]), Buffer.from(`\uFEFF${hex}\n`, 'utf16le').subarray(0, -1), ...binary]) {
    writeFileSync(file, bytes)
    const [older, newer] = [hexOf(await released.memberSecrets(flags, false, {})), hexOf(await memberSecrets(flags, false, {}))]
    // A node dials with its first secret, and one direction is enough.
    const canConnect = older.includes(newer[0] as string) || newer.includes(older[0] as string)
    if (!canConnect || !newer.includes(bytes.toString('hex'))) strangers.push(bytes.toString('hex'))
  }
  t.deepEqual(strangers, [])
})

test('a key or a certificate gives the same bytes as in that release, and may also be in big-endian UTF-16', { timeout }, async (t) => {
  const [released, certFile] = [await loadReleased(), join(await tempDirectory(t), 'cert')]
  const pemIn = (version: Version, bytes: Buffer): unknown => {
    writeFileSync(certFile, bytes)
    return version.withFilesSync({ certFile }).cert
  }
  const { cert, key } = authority().issue('node', { names: ['127.0.0.1'] })
  for (const pem of [cert, key]) {
    const files = savedForms(pem)
    t.deepEqual(files.map(bytes => pemIn(current, bytes)), files.map(bytes => pemIn(released, bytes)))
    t.equal(pemIn(current, bigEndian(pem)), pem)
  }
  const keys = [...savedForms(`${hex}\n`), Buffer.from(`fffe${hex.slice(4)}`, 'hex')]
  t.deepEqual(keys.map(current.readKey), keys.map(released.readKey))
  t.deepEqual(readKey(bigEndian(`${hex}\r\n`)), Buffer.from(hex, 'hex'))
})
