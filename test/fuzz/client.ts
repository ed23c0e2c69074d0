/** A client that has a valid secret, and sends whatever it likes, to a simulated node. */
import { serve } from '../../lib/add-ons/serve/index.ts'
import { codes, ReplicatorError } from '../../lib/base/errors.ts'
import type { ClientAcceptor } from '../../lib/net/client-acceptor.ts'
import { duplexPair } from '../../lib/net/duplex-pair.ts'
import { RpcLink } from '../../lib/net/rpc-link.ts'
import { hiddenKey } from '../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../lib/replicator/kernel/kernel.ts'
import { Serving } from '../../lib/replicator/kernel/serving.ts'
import { toText } from '../../lib/tools/sim/disk.ts'
import type { MachineOptions } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { isOwnedBy, isReserved, RESERVED } from '../../lib/store/keys.ts'
import { ByteReader } from '../../lib/wire/bytes.ts'
import type { CallName, EntriesPiece, FeedItem, ResultOf } from '../../lib/wire/client-messages.ts'
import { callName, callNames, calls, changedKeys, CLIENT_ID_BYTES, CLIENT_REVISION, CLIENT_VERSION, failure, greeting, progress, viewUpdate } from '../../lib/wire/client-messages.ts'
import type { Codec } from '../../lib/wire/codec.ts'
import { encode, uint } from '../../lib/wire/codec.ts'
import { Groups } from '../sim/checkers/groups.ts'
import { OneOrder } from '../sim/checkers/one-order.ts'
import { concat } from '../support/bytes.ts'
import { ClientMessages, hiddenKeys, neighbours } from './client-targets.ts'
import type { Finding } from './decoders.ts'
import { Generator } from './generate.ts'
import { mutate } from './mutate.ts'
import { drawPieceBytes } from '../sim/harness/client-sockets.ts'
import { seededStore } from '../sim/harness/seeded-store.ts'

/** In the keys and values that the client must not see. It never sends this itself. */
const CANARY = 'CANARY'
const CLIENT_ID = new Uint8Array(CLIENT_ID_BYTES).fill(7)
/** Above the numbers that a mutation is likely to make. */
const FIRST_CALL = 1_000_003

/** By seed. The sublevel is empty at first. */
const accesses = [{ sublevel: 'app' }, { sublevel: 'app', readOnly: true }, { readOnly: true }, {}] as const

export interface ClientCounts {
  /** The calls that were answered with a result. */
  readonly answered: Set<CallName>
  denied: number
  /** Connections that the node has closed. */
  closed: number
  /** Changes in the log that the client has caused. */
  written: number
}

/** One run. Nothing beyond the client's rights may be read or written, and the node must stay healthy. */
export async function fuzzClient (seed: number, counts: ClientCounts, callCount = 400): Promise<Finding | null> {
  const random = new Random(seed)
  const access: { sublevel?: string, readOnly?: boolean } = accesses[seed % accesses.length] ?? {}
  const root = access.sublevel === undefined ? '' : `!${access.sublevel}!`
  const problems: string[] = []
  const cluster = new SimCluster({ seed, names: ['a'], replicator: { secret: 'the secret of the members' } as MachineOptions, disk: { ...seededStore(seed), snapshots: seed % 12 < 8 } })
  const machine = cluster.machine('a')
  const [groups, bytes] = [new Groups(), { keyEncoding: 'view', valueEncoding: 'view' }]
  const order = new OneOrder(groups)
  machine.disk.onBatch = changes => { order.onBatch(machine, changes) }
  machine.onError = error => { problems.push(`the node reports ${error.stack}`) }
  await cluster.start().run(() => cluster.ready)
  const { db, replicator, process } = machine
  const server = serve(replicator, { clients: [{ secret: 'the secret of a client', ...access }] })

  // The owner writes canaries before and during the run, so that feeds could show them.
  const canary = new TextEncoder().encode(CANARY)
  const { hidden } = requireKernel(replicator)
  const secretKeys = [...hiddenKeys, ...root === '' && access.readOnly !== true ? [] : [hiddenKey('locks', `k${CANARY}`), hiddenKey('locks', `!other!${CANARY}`)]]
  const writeCanaries = async (): Promise<void> => {
    await hidden.write(secretKeys.map(key => ({ type: 'put', key, value: canary, lasts: 1e9 })))
    if (root === '') return
    const keys = neighbours.flatMap(key => [key, concat(key, canary)])
    await db.batch(keys.map(key => ({ type: 'put', key, value: canary, ttlMs: 1e9 })), { ...bytes, idempotencyKey: `${CANARY}${cluster.world.stamp()}` } as object)
  }
  const positions: string[] = []
  const notePositions = async (): Promise<void> => {
    for (const range of [{}, { gte: '!app!', lt: '!app"' }, { gte: '!other!', lt: '!other"' }]) {
      for await (const { position } of replicator.changes({ ...range, live: false })) positions.push(position)
    }
  }
  await cluster.until(hidden.create('The test').then(writeCanaries).then(notePositions))

  const names = new Map<number, CallName>()
  let messages = new ClientMessages(new Generator(random))
  const onAnswer = (name: CallName, result: unknown): void => {
    counts.answered.add(name)
    const items = name === 'pull' ? result as FeedItem[] : []
    messages.positions.push(...items.map(({ position }) => position))
    const keys = name === 'iterate' || name === 'iterateTtls' || name === 'next'
      ? (result as EntriesPiece).entries.map(({ key }) => key)
      : items.flatMap(({ changes }) => changes.map(({ key }) => key))
    if (keys.some(key => isReserved(key) && !(name === 'pull' && isOwnedBy('locks', key)))) problems.push(`${name} shows a reserved key`)
    const found = ['get', 'has', 'timeLeft', 'deadlines', 'lastLock', 'lookup'].includes(name) ? [result].flat().filter(each => each !== undefined && each !== false) : keys
    const { count = 0, value } = name === 'count' ? result as ResultOf<'count'> : {}
    const hasFound = found.length > 0 || count > 0 || value !== undefined
    if (root !== '' && access.readOnly === true && hasFound) problems.push(`${name} finds something in an empty sublevel`)
  }
  const onFrame = (payload: Uint8Array): void => {
    if (toText(payload).includes(CANARY)) problems.push(`an answer holds a canary: ${JSON.stringify(toText(payload))}`)
    const reader = new ByteReader(payload)
    messages.age = progress.read(reader).age
    while (reader.remaining > 0) {
      const [id, isResult] = [reader.varint(), reader.flag()]
      const name = names.get(id)
      if (id === 0) (isResult ? viewUpdate : changedKeys).read(reader)
      else if (!isResult) {
        const { code, name: kind, message } = failure.read(reader)
        if (code === codes.unauthorized) counts.denied++
        // A TypeError of the node's own checks names an argument or an option.
        const isRefusal = code === '' ? kind === 'TypeError' && /^The (\w+ )?(argument|option)/.test(message) : code !== codes.internal
        if (!isRefusal) problems.push(`${name} fails with ${kind} ${code}: ${message}`)
      } else if (name === undefined) return // A mutation has made a further call.
      else onAnswer(name, calls[name].result.read(reader))
    }
  }
  const connect = (): RpcLink => {
    const [near, far] = duplexPair()
    const ignore = { onCall () {}, onDrain () {}, onClose () {} }
    const acceptor = new Serving(db).acceptor as ClientAcceptor
    const refusal = acceptor.accept(new RpcLink(process, far, ignore, 0), 0, encode(greeting, { version: CLIENT_VERSION, id: CLIENT_ID, revision: CLIENT_REVISION, leaseMs: 0 }), () => {})
    if (refusal !== null) problems.push(`the node refuses the client with ${refusal}`)
    messages = new ClientMessages(new Generator(random))
    messages.positions.push(...positions)
    const onCall = (_method: unknown, payload: Uint8Array): void => {
      try {
        onFrame(payload)
      } catch (error) {
        problems.push(`an answer cannot be read: ${(error as Error).stack}`)
      }
    }
    return new RpcLink(process, near, { ...ignore, onCall }, 2 ** 25)
  }

  const pieceBytes = drawPieceBytes(seed)
  const pieceId = FIRST_CALL - 1
  names.set(pieceId, 'piece')
  const sendInPieces = (frame: Uint8Array, size: number): void => {
    for (let at = 0; at < frame.length; at += size) {
      const piece = { isLast: at + size >= frame.length, bytes: frame.subarray(at, at + size) }
      link.send('frame', concat(encode(uint, pieceId), encode(callName, 'piece'), encode(calls.piece.args, piece)))
    }
  }

  let link = connect()
  let sent = ''
  for (let id = FIRST_CALL; id < FIRST_CALL + callCount && problems.length === 0; id++) {
    if (link.error !== null) {
      counts.closed++
      link = connect()
    }
    const name = random.pick(callNames)
    const args = (): Uint8Array => encode(calls[name].args as Codec<unknown>, messages.args(name))
    const frame = concat(encode(uint, id), encode(callName, name), random.chance(0.05) ? mutate(random, args(), args()) : args())
    names.set(id, name)
    sent = `${name} ${frame.toHex()}`
    if (pieceBytes === undefined) link.send('frame', frame)
    else sendInPieces(frame, pieceBytes)
    await cluster.run(() => false, random.pick([0, 0, 5, 20]))
    if (random.chance(0.02)) await cluster.until(writeCanaries())
  }
  link.destroy(new ReplicatorError(codes.closed, 'the run is over'))
  // Leases expire meanwhile.
  await cluster.run(() => false, 20_000)

  const prefixes = access.readOnly === true ? [] : [hiddenKey('locks', root), hiddenKey('receipts', `${CLIENT_ID.toHex()}${root}/`)].map(toText)
  const isAllowed = (key: string): boolean =>
    key.startsWith(toText(RESERVED)) ? prefixes.some(prefix => key.startsWith(prefix)) : access.readOnly !== true && key.startsWith(root)
  const changes = [...order.log.values()].flatMap(record => groups.of(record).writes.flatMap(({ changes }) => changes))
  for (const { key } of changes.filter(({ value }) => value === null || toText(value) !== CANARY)) {
    counts.written++
    if (!isAllowed(key)) problems.push(`the client has written ${JSON.stringify(key)}`)
  }
  const { clients, pending, handles } = server.stats()
  if (clients + pending + handles > 0) problems.push(`the node keeps ${clients} clients, ${pending} calls and ${handles} handles`)
  await cluster.until(writeCanaries()).catch((error: Error) => problems.push(`the node no longer writes: ${error.message}`))
  const [problem] = [...problems, ...order.problems]
  return problem === undefined ? null : { target: `client ${JSON.stringify(access)}`, problem, how: `--client ${seed}; the last call: ${sent}` }
}
