import tape from 'tape'
import { realEnvironment } from '../../lib/base/env.ts'
import { codes, ReplicatorError } from '../../lib/base/errors.ts'
import type { NetworkHandler } from '../../lib/net/network.ts'
import { RpcLink } from '../../lib/net/rpc-link.ts'
import { Secret } from '../../lib/net/secret.ts'
import { StreamNetwork } from '../../lib/net/stream-network.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { challengeBytes, decodeProof, encodeAuth, encodeProof } from '../../lib/wire/auth.ts'
import { callNames } from '../../lib/wire/client-messages.ts'
import { encodeHello, encodeVerdict, ownVersions } from '../../lib/wire/handshake.ts'
import type { Method } from '../../lib/wire/rpc-frame.ts'
import { methods } from '../../lib/wire/rpc-frame.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { isWhole, searchSeeds } from '../support/tier.ts'
import type { ClientCounts } from './client.ts'
import { fuzzClient } from './client.ts'
import { Generator } from './generate.ts'

const timeout = { timeout: 600_000 }

tape('clients: whatever a client sends, it stays within its rights, and the node stays healthy', timeout, async (t) => {
  const counts: ClientCounts = { answered: new Set(), denied: 0, closed: 0, written: 0 }
  for (const seed of searchSeeds(40, 2)) {
    const finding = await fuzzClient(seed, counts)
    t.ok(finding === null, finding === null ? `seed ${seed}` : `${finding.target}: ${finding.problem}\n${finding.how}`)
  }
  const { answered, denied, closed, written } = counts
  if (hasDefaultSeeds) t.ok(denied > 50 && closed > 10 && written > 20, `${denied} calls denied, ${closed} connections closed, ${written} changes`)
  if (isWhole) t.deepEqual(callNames.filter(name => !answered.has(name)), [], 'each kind of call has succeeded')
})

tape("clients: in no order of the handshake's calls does a client's secret pass as a member's", timeout, async (t) => {
  const generator = new Generator(new Random(1))
  const [members, clients] = ['the secret of the members', 'the secret of a client'].map(text => new TextEncoder().encode(text)) as [Uint8Array, Uint8Array]
  const secret = new Secret(clients)
  const network = new StreamNetwork({ env: realEnvironment, secrets: [members] })
  t.teardown(() => network.close())
  const [admitted, introduced] = [new Set<string>(), new Set<string>()]
  let current = ''
  network.clients = () => ({
    secrets: [secret],
    accept (_link, _secret, _payload, reply) {
      admitted.add(current)
      reply(new Uint8Array(0))
      return codes.closed
    },
    onWrongSecret () {}
  })
  // A node tells its identity only to a member.
  const identify = (): never => {
    introduced.add(current)
    throw new Error('the client is taken for a member')
  }
  network.start({ versions: ownVersions, onError () {}, identify } as Partial<NetworkHandler> as NetworkHandler)

  /** Whether the node answers each of these calls. */
  const isAnswered = async (sequence: readonly Method[]): Promise<boolean> => {
    const link = new RpcLink(realEnvironment, network.createServer(), { onCall () {}, onDrain () {}, onClose () {} }, 2 ** 20)
    const transcript = { auth: encodeAuth({ versions: ownVersions, nonce: '00'.repeat(challengeBytes) }), challenge: new Uint8Array(0) }
    const payloadOf = (method: Method): Uint8Array => {
      if (method === 'auth') return transcript.auth
      if (method === 'prove') return encodeProof(secret.proof('dialler', transcript))
      if (method === 'hello') return encodeHello({ ...generator.hello(), versions: ownVersions })
      return method === 'start' ? encodeVerdict({ code: null, order: 1 }) : new Uint8Array(0)
    }
    current = sequence.join(' ')
    for (const method of sequence) {
      const reply = await new Promise<Uint8Array | null>(resolve => {
        link.call(method, payloadOf(method), timeout.timeout, (error, payload) => { resolve(error === null ? payload : null) })
      })
      if (reply === null) return false
      if (method === 'auth') transcript.challenge = new Uint8Array(reply)
      if (method === 'prove' && decodeProof(reply) !== null) link.seal(secret.frameMacs('dialler', transcript))
    }
    link.destroy(new ReplicatorError(codes.closed, 'the sequence is over'))
    return true
  }

  // A sequence that ends the connection has no continuation, so this visits all of them.
  const answered: Method[][] = [[]]
  for (const sequence of answered) {
    if (sequence.length > 6) return t.fail(`the handshake goes on after ${sequence.join(' ')}`)
    for (const method of methods) if (await isAnswered([...sequence, method])) answered.push([...sequence, method])
  }
  t.deepEqual([...introduced], [])
  t.deepEqual([...admitted].filter(sequence => !sequence.startsWith('auth open prove start ')), ['auth open prove start'])
  t.notOk(answered.some(sequence => sequence.join(' ') === 'auth open prove hello'), 'a proven client cannot say hello')
})
