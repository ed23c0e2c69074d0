/** The decoders of an exchange over a stream. */
import type { Vector } from '../../lib/add-ons/exchange/model/vector.ts'
import { union } from '../../lib/add-ons/exchange/model/vector.ts'
import type { Hello, Message } from '../../lib/add-ons/exchange/stream/messages.ts'
import { decodeFrame, decodeHello, encodeFrame, encodeHello, TASKS } from '../../lib/add-ons/exchange/stream/messages.ts'
import type { Generator } from './generate.ts'
import type { Target } from './targets.ts'

const base = { vector: new Map([['00'.repeat(8), 5], ['ff'.repeat(8), 300]]), horizon: new Map([['ff'.repeat(8), 2]]) }

const hello: Target<Hello> = {
  name: 'exchange hello',
  make: generator => encodeHello({ site: generator.title(), direction: generator.random.pick(['both', 'push', 'pull'] as const) }),
  decode: decodeHello,
  encode: value => encodeHello(value),
  canonical: false
}

const frame: Target<Message[]> = {
  name: 'exchange frame',
  make: generator => encodeFrame([messageOf(generator), ...generator.list(() => messageOf(generator), 3)], base),
  decode: bytes => decodeFrame(bytes, base),
  encode: messages => encodeFrame(messages, base),
  canonical: false
}

export const streamTargets = [hello, frame] as Target[]

function messageOf (generator: Generator): Message {
  const { random } = generator
  const vector = (): Vector =>
    new Map(generator.list(() => [random.pick(['00', 'ff', generator.hex(1)]).repeat(8), generator.positive()] as const))
  const makers: { [T in Message['type']]: () => Extract<Message, { type: T }> } = {
    have: () => ({ type: 'have', vector: vector() }),
    horizon: () => ({ type: 'horizon', vector: vector() }),
    want: () => ({ type: 'want', request: generator.integer(), resume: generator.flag() ? { id: generator.hex(8), pieces: generator.integer() } : null }),
    delta: () => ({ type: 'delta', request: generator.integer(), header: generator.bytes() }),
    continuation: () => ({ type: 'continuation', request: generator.integer(), header: generator.bytes() }),
    remainder: () => {
      const [since, sent] = [vector(), [...vector()].map(([writer, counter]) => ({ writer, counter }))]
      const until = union(since, vector())
      const rest = generator.flag() ? { until, key: generator.bytes(), sent } : null
      const [id, end, needs] = [generator.hex(8), generator.integer(), union(until, vector())]
      return { type: 'remainder', remainder: { id, end, needs, since, isFull: generator.flag(), rest } }
    },
    piece: () => ({ type: 'piece', isLast: generator.flag(), bytes: generator.bytes() }),
    stored: () => ({ type: 'stored' }),
    stop: () => ({ type: 'stop', mayResume: generator.flag() }),
    abort: () => ({ type: 'abort', request: generator.integer() }),
    sync: () => ({ type: 'sync', round: generator.integer() }),
    synced: () => ({ type: 'synced', round: generator.integer() }),
    failed: () => ({ type: 'failed', task: random.pick(TASKS), code: generator.hex(4), reason: generator.title() }),
    recovered: () => ({ type: 'recovered', task: random.pick(TASKS) })
  }
  return random.pick(Object.values(makers))()
}
