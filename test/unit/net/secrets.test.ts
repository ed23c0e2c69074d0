/** Nodes with several secrets. */
import { once } from 'node:events'
import test from 'tape'
import { codes } from '../../../lib/base/errors.ts'
import { Secret } from '../../../lib/net/secret.ts'
import { encodeProof } from '../../../lib/wire/auth.ts'
import { closeAll, exchange, Node } from './node.ts'
import { Puppet, stage } from './puppet.ts'

const timeout = 30_000
const bytesOf = (letter: string): Uint8Array => new TextEncoder().encode(letter.repeat(16))
const nodeWith = (digit: string, letters: string): Node => new Node(digit, { secrets: [...letters].map(bytesOf) })

test('secrets: a dial succeeds exactly if the acceptor has the first secret of the dialler', { timeout }, async (t) => {
  const lists = ['a', 'ab', 'ba', 'b', 'cab', 'aa']
  for (const dialling of lists) {
    for (const accepting of lists) {
      const [a, b] = [nodeWith('1', dialling), nodeWith('2', accepting)]
      const address = await b.listen()
      const index = accepting.indexOf(dialling.charAt(0))
      a.network.start(a)
      a.network.dial(address)
      if (index < 0) t.is((await once(a, 'failure'))[0].code, codes.unauthorized, `${dialling} is refused by ${accepting}`)
      else await exchange(a, b)

      const used = ({ network }: Node): unknown => network.secrets.map(({ connections, lastUsed }) => [connections, lastUsed !== null])
      const only = (letters: string, at: number, connections: number): unknown => [...letters].map((_, i) => i === at ? [connections, true] : [0, false])
      t.same([used(a), used(b)], [only(dialling, Math.min(index, 0), 1), only(accepting, index, 1)], `${dialling} dials ${accepting}`)
      await closeAll(a, b)
      t.same(used(b), only(accepting, index, 0), 'the time of the last use outlasts the connection')
    }
  }
})

test('secrets: an acceptor answers with the secret that the dialler has proved', { timeout }, async (t) => {
  const node = nodeWith('5', 'ab')
  const address = await node.listen()
  t.teardown(() => closeAll(node))
  const [first, second, unknown] = [...'abc'].map(letter => new Secret(bytesOf(letter))) as [Secret, Secret, Secret]

  const puppet = Puppet.dial(address)
  const transcript = await puppet.auth()
  t.same(await puppet.prove(second.proof('dialler', transcript)), second.proof('acceptor', transcript))
  const failed = once(node, 'failure')
  puppet.link.seal(first.frameMacs('dialler', transcript))
  puppet.tellStart({ code: null, order: 1 })
  t.match((await failed)[0].message, /tag/, 'frames with the keys of the other secret are refused')
  await puppet.gone

  const stranger = Puppet.dial(address)
  t.is(await stranger.prove(unknown.proof('dialler', await stranger.auth())), null, 'a stranger gets no proof')
  await stranger.gone
  t.same(node.network.secrets.map(({ lastUsed }) => lastUsed), [null, null], 'neither counts as a use')
})

test('secrets: a dialler proves and believes only its first, also after a refusal', { timeout }, async (t) => {
  const place = await stage()
  const node = nodeWith('1', 'ab')
  node.network.start(node)
  node.network.dial(place.address)
  const [first, second] = [new Secret(bytesOf('a')), new Secret(bytesOf('b'))]
  for (const answer of [null, second, null]) {
    const puppet = await place.next()
    const transcript = await puppet.challenge()
    const { payload, reply } = await puppet.call()
    t.same(payload, encodeProof(first.proof('dialler', transcript)))
    const failed = once(node, 'failure')
    reply(encodeProof(answer?.proof('acceptor', transcript) ?? null))
    t.is((await failed)[0].code, codes.unauthorized)
  }
  await closeAll(node)
  place.close()
})
