import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import { UsageError } from '../../../../lib/tools/command/command.ts'
import { serverTlsOf, tlsOf } from '../../../../lib/tools/command/tls.ts'
import { authority } from '../../../interop/certificate.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 30_000

test('the TLS flags and their variables, of which no wrong one means plain text', { timeout }, async (t) => {
  const root = authority()
  const { cert, key } = root.issue('node', { days: [-1, 30] })
  const directory = await tempDirectory(t)
  const [certFile, keyFile] = [join(directory, 'tls.crt'), join(directory, 'tls.key')]
  await Promise.all([writeFile(certFile, cert), writeFile(keyFile, key)])
  const own = { 'tls-cert': certFile, 'tls-key': keyFile }

  const unset = { QUORUM_LEVEL_TLS_CA: '', QUORUM_LEVEL_TLS_MODE: ' ', QUORUM_LEVEL_TLS: 'false' }
  t.deepEqual([serverTlsOf({}, unset), tlsOf({}, unset)], [null, null])
  t.ok(tlsOf({ tls: true }, {}) && tlsOf({}, { QUORUM_LEVEL_TLS: '1' }) && tlsOf({ 'tls-servername': 'db' }, {}))
  const source = serverTlsOf({ 'tls-cert': certFile, 'tls-mode': 'Prefer' }, {
    QUORUM_LEVEL_TLS_CERT: '/none',
    QUORUM_LEVEL_TLS_KEY: key.replaceAll('\n', '\\n'),
    QUORUM_LEVEL_TLS_CA: root.cert,
    QUORUM_LEVEL_TLS_MODE: 'allow',
    QUORUM_LEVEL_TLS_REQUEST_CERT: 'TRUE\r',
    QUORUM_LEVEL_TLS_EXPIRY_WARNING: '8w'
  })!
  t.deepEqual([source.stats.mode, source.stats.expiresSoon, (await source.current()).requestCert], ['prefer', true, true])

  const wrong: Array<[flags: object, env: Record<string, string>, message: RegExp]> = [
    [{ 'tls-cert': certFile }, {}, /needs both/], [{ 'tls-mode': 'require' }, {}, /needs both/], [{}, { QUORUM_LEVEL_TLS: 'true' }, /needs both/],
    [{ 'tls-cert': '', 'tls-key': '' }, {}, /--tls-cert is empty/], [{ ...own, 'tls-mode': 'on' }, {}, /allow, prefer or require/],
    [own, { QUORUM_LEVEL_TLS_REQUEST_CERT: 'required' }, /true or false/], [{ ...own, 'tls-request-cert': true }, {}, /^--tls-request-cert needs --tls-ca/],
    [{ ...own, 'tls-ca': '/none.crt' }, {}, /^The file of --tls-ca cannot be read/], [{ ...own, 'tls-key': key }, {}, /^--tls-key takes a path[^-]*$/],
    [{ ...own, 'tls-cert': keyFile }, {}, /^--tls-cert has no certificate/], [{ ...own, 'tls-key': certFile }, {}, /no private key/]
  ]
  for (const [flags, env, message] of wrong) {
    t.throws(() => serverTlsOf(flags, env), (error: Error) => error instanceof UsageError && message.test(error.message), String(message))
  }
})
