/** Small requests for every call of a client, against the values of `data.ts`. None changes those values. */
import { randomBytes } from 'node:crypto'
import type { Transport } from '../../../index.ts'
import type { Connection } from '../../../lib/add-ons/client/connection.ts'
import { dial } from '../../../lib/add-ons/client/dial.ts'
import { clientEnvironment } from '../../../lib/add-ons/client/environment.ts'
import { Secret } from '../../../lib/net/secret.ts'
import { hiddenKey } from '../../../lib/replicator/kernel/hidden.ts'
import type { ArgsOf, CallName, ResultOf, Ticket } from '../../../lib/wire/client-messages.ts'
import { CLIENT_ID_BYTES } from '../../../lib/wire/client-messages.ts'
import { crc32c } from '../../../lib/wire/crc32c.ts'
import type { Operation } from '../../../lib/wire/operations.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { keyOf, numbers } from './data.ts'

const PATIENCE_MS = 900_000
const [timeoutMs, TOO_LARGE] = [60_000, 'LEVEL_TOO_LARGE']
const bytesOf = (text: string): Uint8Array => Buffer.from(text)
const keys = numbers.map(i => bytesOf(keyOf(i)))
const rangeFrom = (i: number) => ({ gte: keys[i]!, lt: bytesOf('value0') })

/** A connection that makes the protocol's calls directly, because a real client avoids the costly ones. */
export class Caller {
  readonly connection: Connection
  /** The size of a large value. */
  readonly bytes: number
  readonly called = new Set<CallName>()
  #last = 0

  static async open (transport: Transport, secret: string, bytes: number): Promise<Caller> {
    const { signal } = new AbortController()
    const settings = { env: clientEnvironment, failureTimeoutMs: PATIENCE_MS, leaseMs: PATIENCE_MS, signal }
    const dialling = { ...settings, secret: new Secret(bytesOf(secret)), clientId: randomBytes(CLIENT_ID_BYTES) }
    return new Caller(await dial(dialling, { host: '127.0.0.1', port: 1 }, transport, PATIENCE_MS), bytes)
  }

  constructor (connection: Connection, bytes: number) {
    this.connection = connection
    this.bytes = bytes
  }

  call<Name extends CallName> (name: Name, args: ArgsOf<Name>): Promise<ResultOf<Name>> {
    this.called.add(name)
    return this.connection.call(name, args, Infinity)
  }

  handle (): number { return ++this.#last }
  ticket (slot = 0): Ticket { return { slot, number: ++this.#last, age: this.connection.progress.age } }

  write (operation: Operation, idempotencyKey = '', slot = 0): Promise<ResultOf<'write'>> {
    return this.call('write', { ticket: this.ticket(slot), timeoutMs, idempotencyKey, bodies: [encodeOperations([operation])] })
  }

  /** Opens a transaction, and closes it after `use`. */
  async transact (use: (handle: number) => Promise<unknown>, begin: 'begin' | 'beginOnce' = 'begin'): Promise<void> {
    const handle = this.handle()
    await this.call(begin, { handle, timeoutMs, idempotencyKey: '' })
    await use(handle).finally(() => this.call('close', { handle }))
  }
}

type CallCase = (caller: Caller) => Promise<unknown>

/** Runs `send` for all the `numbers` concurrently, and drops the results. Only the error `codes` are permitted. */
async function all (send: (i: number) => Promise<unknown>, ...codes: string[]): Promise<void> {
  await Promise.all(numbers.map(i => send(i).then(() => {}, error => { if (!codes.includes(error.code)) throw error })))
}

async function refused (code: string, call: Promise<unknown>): Promise<void> {
  const outcome = await call.then(() => 'success', error => error.code)
  if (outcome !== code) throw new Error(`Expected ${code}, and got ${outcome}`)
}

const iterate = (size: number, more: number, name: 'iterate' | 'iterateTtls' = 'iterate'): CallCase => caller => all(async i => {
  const handle = caller.handle()
  await caller.call(name, { handle, state: 0, range: rangeFrom(i), reverse: false, values: true, size })
  if (more > 0) await caller.call('next', { handle, target: undefined, size: more })
  await caller.call('close', { handle })
})

const follow = (name: 'follow' | 'followKeys'): CallCase => caller => all(async i => {
  const handle = caller.handle()
  await caller.call(name, { handle, range: rangeFrom(i), since: undefined, live: true })
  await caller.call('pull', { handle })
  await caller.call('close', { handle })
})

const getIn = (begin: 'begin' | 'beginOnce'): CallCase => caller => all(i => caller.transact(async state => {
  await caller.call('get', { state, keys: [keys[i]!] })
  await caller.call('end', { handle: state, hasThrown: false, write: undefined })
}, begin))

export const callCases: Readonly<Record<CallName, CallCase>> = {
  async get (caller) {
    await all(i => caller.call('get', { state: 0, keys: [keys[i]!] }))
    await caller.call('get', { state: 0, keys }).catch(error => { if (error.code !== TOO_LARGE) throw error })
  },
  has: caller => caller.call('has', { state: 0, keys }),
  timeLeft: caller => all(i => caller.call('timeLeft', { key: keys[i]! })),
  deadlines: caller => caller.transact(state => caller.call('deadlines', { state, keys })),
  async lastLock (caller) {
    const [gte, lt] = [hiddenKey('locks', 'a/'), hiddenKey('locks', 'a0')]
    await caller.write({ type: 'put', key: hiddenKey('locks', 'a/1'), value: new Uint8Array(0), lasts: 'owned' })
    await all(() => caller.transact(state => caller.call('lastLock', { state, range: { gte, lt } })))
  },
  async snapshot (caller) {
    const handle = caller.handle()
    await caller.call('snapshot', { handle })
    await all(i => caller.call('get', { state: handle, keys: [keys[i]!] }))
  },
  iterate: iterate(1000, 0),
  iterateTtls: iterate(1000, 1000, 'iterateTtls'),
  next: iterate(0, 1000),
  close: iterate(0, 0),
  follow: follow('follow'),
  pull: follow('follow'),
  followKeys: follow('followKeys'),
  lookup: caller => all(() => caller.call('lookup', {
    gte: '!notes.table!1', lt: '!notes.table!2', reverse: false, size: 1, first: 'list', prefix: '!notes!'
  }), TOO_LARGE),
  count: caller => all(i => caller.call('count', {
    state: 0, gte: 'value/', lt: 'value0', except: '!', after: undefined, limit: 1_000_000, key: keyOf(i)
  })),
  /** An ephemeral write is compared with the first write that had its idempotency key. */
  async write (caller) {
    const idempotencyKey = randomBytes(8).toString('hex')
    await caller.write({ type: 'put', key: bytesOf('upload'), value: new Uint8Array(caller.bytes) }, idempotencyKey)
    const put: Operation = { type: 'put', key: bytesOf('online'), value: new Uint8Array(0), lasts: 'owned' }
    await all(i => refused('LEVEL_KEY_REUSED', caller.write(put, idempotencyKey, i)))
  },
  async increment (caller) {
    const increment = (key: Uint8Array, slot: number, isJson: boolean): Promise<void> => refused('LEVEL_NOT_A_NUMBER',
      caller.call('increment', { ticket: caller.ticket(slot), timeoutMs, key, isJson, ttlMs: undefined, amounts: [1] }))
    await all(i => increment(keys[i]!, i, false))
    await increment(bytesOf('list'), 0, true)
  },
  async renew (caller) {
    const renew = (keys: ArgsOf<'renew'>['keys'], slot = 0, isRelease = false): Promise<unknown> =>
      caller.call('renew', { ticket: caller.ticket(slot), timeoutMs, isRelease, keys })
    const lost = keys.map(key => ({ key, deadline: 0, checksum: 0 }))
    await renew(Array(6).fill(lost).flat())
    await all(i => renew([lost[i]!], i))
    const [key, value] = [bytesOf('leased'), new Uint8Array(caller.bytes)]
    const { deadline } = await caller.write({ type: 'put', key, value, lasts: 'owned' })
    const lease = { key, deadline, checksum: crc32c(value) }
    await refused(TOO_LARGE, renew(Array.from({ length: 1000 }, () => lease)))
    await all(i => renew([lease], i), 'LEVEL_CONFLICT')
  },
  begin: getIn('begin'),
  beginOnce: getIn('beginOnce'),
  end: caller => caller.transact(handle => caller.call('end', { handle, hasThrown: true, write: undefined })),
  requeue: caller => caller.transact(handle => caller.call('requeue', { handle, runMs: 1, keys })),
  // These calls read no values.
  settle: caller => all(i => caller.call('settle', { ticket: caller.ticket(i), timeoutMs })),
  sync: caller => caller.call('sync', null),
  isConfined: caller => caller.call('isConfined', null),
  piece: caller => caller.call('piece', { isLast: true, bytes: new Uint8Array(0) })
}

/** Runs the case of a call on a new connection. */
export async function sendCall (transport: Transport, secret: string, bytes: number, name: CallName): Promise<void> {
  const caller = await Caller.open(transport, secret, bytes)
  try {
    // A new connection expects large values. After a few small ones, only the node's knowledge protects it.
    for (let i = 0; i < 5; i++) await caller.connection.call('get', { state: 0, keys: [bytesOf('absent')] }, Infinity)
    await callCases[name](caller)
    if (!caller.called.has(name)) throw new Error(`The case of ${name} does not make that call`)
  } finally {
    caller.connection.close('the case has ended')
  }
}
