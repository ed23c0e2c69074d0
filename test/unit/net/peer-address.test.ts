import tape from 'tape'
import { bestOf, inferredAddress, isLocalHost } from '../../../lib/net/peer-address.ts'

const timeout = 30_000

tape('whereabouts: which hosts lead everybody to himself', { timeout }, async (t) => {
  const own = [
    'localhost', 'LocalHost.', 'db.localhost', '0.0.0.0', '0', '127.0.0.1', '127.1', '127.0.1.1', '::', '::1', '0:0:0:0:0:0:0:0', '0:0:0:0:0:0:0:1',
    '::ffff:127.0.0.1', '::FFFF:0.0.0.0', '::ffff:7f00:1', '::ffff:0:0'
  ]
  for (const host of own) t.ok(isLocalHost(host), host)
  const others = [
    '', 'db1', 'localhost.example', 'mylocalhost', '10.0.0.1', '1.0.0.0', '128.0.0.1', '1270.example', '::2', '1::', '1::1', '::1:1', 'fe80::1', 'fe80::1%lo0',
    '2001:db8::1', '2001:db8::', '::ffff:10.0.0.1', '::ffff:a00:1', 'ffff::1'
  ]
  for (const host of others) t.notOk(isLocalHost(host), host)
})

tape('whereabouts: the first address that others can use', { timeout }, async (t) => {
  const at = (host: string, port = 3000) => ({ host, port })
  t.same(bestOf([null, at('::'), at('db1'), at('db2')]), at('db1'))
  t.same(bestOf([at('localhost', 1), at('127.0.0.1', 2)]), at('localhost', 1))
  t.equal(bestOf([null]), null)
  t.same(inferredAddress({ remoteAddress: '::ffff:10.0.0.4' }, at('0.0.0.0')), at('10.0.0.4'))
  t.same(inferredAddress({ remoteAddress: '2001:db8::4' }, at('0.0.0.0')), at('2001:db8::4'))
  t.equal(inferredAddress({ remoteAddress: '10.0.0.4' }, null), null, 'nobody knows the port')
  t.equal(inferredAddress({}, at('0.0.0.0')), null)
})
