import type { Duplex } from 'node:stream'
import { codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import { abortable, onAbort, withSignal } from '../../base/wait.ts'
import { fixedLimits } from '../../config/limits.ts'
import { explainFailure } from '../../net/diagnosis.ts'
import { RpcLink } from '../../net/rpc-link.ts'
import type { Secret } from '../../net/secret.ts'
import type { Transport } from '../../net/transport.ts'
import { assertStream, setNoDelay } from '../../net/transport.ts'
import { challengeBytes, decodeChallenge, decodeProof, encodeAuth, encodeProof } from '../../wire/auth.ts'
import { WireError } from '../../wire/bytes.ts'
import {
  CLIENT_REVISION, CLIENT_VERSION, decode, greeting, OLDEST_CLIENT, welcome
} from '../../wire/client-messages.ts'
import { encode } from '../../wire/codec.ts'
import { ownVersions } from '../../wire/handshake.ts'
import type { Address } from '../../wire/identity.ts'
import type { Method } from '../../wire/rpc-frame.ts'
import type { ConnectionSettings } from './connection.ts'
import { Connection } from './connection.ts'
import { errorOf } from './errors.ts'

/** Leaves room for the welcome's list of members. */
const WELCOME_BYTES_MAX = 128 * 1024
/** This long into a dial, a hang-up may just be the node's handshake timeout, as when one side was paused. */
const PROMPT_MS = 0.9 * fixedLimits.handshakeMs.value

export interface Dialling extends ConnectionSettings {
  readonly secret: Secret
  readonly clientId: Uint8Array
  readonly leaseMs: number
  /** Cancels the dial. Ignored once `dial()` has resolved. */
  readonly signal: AbortSignal
}

/**
 * Makes one attempt to connect: opens the transport, and runs the client's side of the handshake. Each step may take
 * `timeoutMs`. Rejects with a ReplicatorError whose message is worded to follow the address.
 */
export async function dial (
  dialling: Dialling, { host, port }: Address, transport: Transport, timeoutMs: number
): Promise<Connection> {
  const { env, signal } = dialling
  const [beganAt, beganWall] = [env.now(), env.wall()]
  const isPrompt = (): boolean => Math.max(env.now() - beganAt, env.wall() - beganWall) < PROMPT_MS
  let link: RpcLink | undefined
  const opening = Promise.resolve().then(async () => {
    const stream = await transport(port, host)
    assertStream(stream)
    setNoDelay(stream)
    return { stream, link: new RpcLink(env, stream, beforeAdmission, WELCOME_BYTES_MAX) }
  })
  const error = (): Error => new ReplicatorError(codes.timeout, `no answer for ${secondsOf(timeoutMs)}`)
  const unlisten = onAbort(signal, () => link?.destroy(new ReplicatorError(codes.closed, 'the dial was cancelled')))
  try {
    const opened = await withSignal([signal], done => abortable(opening, done), { env, ms: timeoutMs, error })
    link = opened.link
    return await handshake(dialling, link, opened.stream, timeoutMs, isPrompt)
  } catch (cause) {
    const failure = cause instanceof ReplicatorError
      ? cause
      : new ReplicatorError(
        cause instanceof WireError ? codes.protocol : codes.connectionLost,
        cause instanceof Error ? explainFailure(cause) : String(cause),
        { cause }
      )
    // Close a stream that arrives late. A transport error is already covered by `failure`.
    opening.then(({ link }) => { link.destroy(failure) }, () => {})
    throw failure
  } finally {
    unlisten()
  }
}

/**
 * `isPrompt`: whether it is too early for the node's handshake timeout, so that a hang-up suggests a node too old to
 * serve clients.
 */
async function handshake (
  { env, secret, clientId, failureTimeoutMs, leaseMs, pieceBytes }: Dialling,
  link: RpcLink, stream: Duplex, timeoutMs: number, isPrompt: () => boolean
): Promise<Connection> {
  /** `read` runs before the next frame is decoded, and what it throws rejects the step. */
  const step = <Result>(method: Method, payload: Uint8Array, read: (reply: Uint8Array) => Result): Promise<Result> =>
    new Promise((resolve, reject) => {
      link.call(method, payload, timeoutMs, (error, reply) => {
        try {
          if (error !== null) throw error
          resolve(read(reply))
        } catch (error) {
          reject(error)
        }
      })
    })

  const auth = encodeAuth({ versions: ownVersions, nonce: env.randomBytes(challengeBytes).toHex() })
  const challenge = await step('auth', auth, reply => new Uint8Array(reply))
  const { code } = decodeChallenge(challenge)
  if (code === codes.unauthorized) {
    throw new ReplicatorError(code, "it serves no clients: give it the option 'secret', and call serve()")
  }
  if (code !== null) throw new ReplicatorError(code, 'it shares no version of the protocol with this client')

  const isServed = await step('open', new Uint8Array(0), reply => reply[0] === 1).catch((cause: ReplicatorError) => {
    if (cause.code !== codes.connectionLost || !isPrompt()) throw cause
    const message = 'it is a node, and hangs up on clients: upgrade quorum-level there, and call serve(). ' +
      'If it has that already, check the network, which has reset the connection'
    throw new ReplicatorError(codes.upgrade, message, { cause })
  })
  if (!isServed) throw new ReplicatorError(codes.notSupported, 'it serves no clients: call serve() on it')

  const transcript = { auth, challenge }
  await step('prove', encodeProof(secret.proof('dialler', transcript)), reply => {
    const proof = decodeProof(reply)
    if (proof === null || !secret.isProof(proof, 'acceptor', transcript)) {
      const message = "it does not know this secret. It must be one of the option 'clients' of serve(), " +
        "or of --clients-file, not the members' secret, and a newline at its end counts"
      throw new ReplicatorError(codes.unauthorized, message)
    }
    link.seal(secret.frameMacs('dialler', transcript))
  })

  const asked = leaseMs === fixedLimits.clientLeaseMs.value ? 0 : leaseMs
  const start = encode(greeting, { version: CLIENT_VERSION, id: clientId, revision: CLIENT_REVISION, leaseMs: asked })
  return await step('start', start, reply => {
    const { refusal, admission } = decode(welcome, reply)
    if (admission === undefined) throw refusal === undefined ? new WireError('an empty welcome') : errorOf(refusal)
    if (admission.revision < OLDEST_CLIENT.revision) {
      throw new ReplicatorError(codes.upgrade, `it is older than ${OLDEST_CLIENT.release}: upgrade quorum-level there`)
    }
    return new Connection({ env, failureTimeoutMs, pieceBytes }, link, stream, admission)
  })
}

const beforeAdmission = {
  onCall (): void { throw new WireError('a call before the end of the handshake') },
  onDrain (): void {},
  onClose (): void {}
}
