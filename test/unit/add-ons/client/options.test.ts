import { mock } from 'node:test'
import test from 'tape'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { secrets } from '../../../support/served.ts'
import { defer } from '../../../support/toolkit.ts'

const timeout = 60_000
const required = { secret: secrets.all, transport: (): never => { throw new Error('This client does not connect') } }

test('an option that would protect the caller is refused, unless it is switched off', { timeout }, async (t) => {
  const warn = mock.method(console, 'warn', () => {})
  defer(t, () => { warn.mock.restore() })
  const remedies = {
    transport: ['tls', 'TLS', 'ssl', 'ca', 'rejectUnauthorized'],
    sublevel: ['sublevel', 'keyPrefix', 'namespace'],
    readOnly: ['readonly', 'read_only'],
    secret: ['cluster']
  }
  for (const [remedy, names] of Object.entries(remedies)) {
    for (const name of names) {
      for (const value of [true, 'text', {}]) {
        t.throws(() => connect({ ...required, [name]: value }), new RegExp(`TypeError.*'${name}': .*${remedy}`), name)
      }
      for (const value of [false, undefined, null, '']) await connect({ ...required, [name]: value }).close()
    }
  }
  t.equal(warn.mock.callCount(), 0)
})

test('another unknown option gets a warning, and still reaches the hooks', { timeout }, async (t) => {
  const warn = mock.method(console, 'warn', () => {})
  defer(t, () => { warn.mock.restore() })
  const db = connect({ ...required, colour: 'red', unset: undefined } as typeof required)
  defer(t, () => db.close())
  const seen = await new Promise<any>(resolve => { db.hooks.postopen.add(async options => { resolve(options) }) })
  t.equal(seen.colour, 'red')
  t.deepEqual(warn.mock.calls.map(call => call.arguments), [["quorum-level: The option 'colour' of connect() has no effect"]])
  t.throws(() => connect({ ...required, timeout: 5 } as typeof required), /TypeError.*did you mean 'timeoutMs'/)
})
