/**
 * A client of etcd: the load generator, with gRPC on one connection. gRPC is HTTP/2, and its few messages are quickly encoded by hand: with the
 * package `etcd3`, a put took more than twice the processor time here, and on a small machine that is taken away from etcd.
 */
import { connect } from 'node:http2'
import { Load } from './load.ts'
import type { PeerMethods } from './load.ts'
import type { Entry } from './entries.ts'
import { bytesField, readField } from './protobuf.ts'
import { serve } from './serve.ts'

export interface EtcdClientConfig {
  /** Of one member, http:// included. */
  url: string
  /**
   * A put that is not acknowledged is sent again at this interval. A member forwards a put to the leader once, so without retries the
   * pause after the loss of a leader would be etcd's request timeout, not its election. Default: no retries.
   */
  retryMs?: number
}

const { url, retryMs } = JSON.parse(process.argv[2] as string) as EtcdClientConfig
const giveUpMs = 30_000
const session = connect(url)
/** Before each message: whether it is compressed, and its length. */
const headBytes = 5

/** A method of etcdserverpb.KV. Resolves with the chunks of the response. */
function call (method: 'Put' | 'Range' | 'Txn', fields: Buffer[]): Promise<Buffer[]> {
  return new Promise((resolve, reject) => {
    const stream = session.request({ ':method': 'POST', ':path': `/etcdserverpb.KV/${method}`, 'content-type': 'application/grpc', te: 'trailers' })
    const chunks: Buffer[] = []
    // A refusal has its status in the headers, and no trailers.
    let outcome: Record<string, unknown> = {}
    stream.on('response', (headers) => { outcome = headers })
    stream.on('trailers', (trailers) => { outcome = trailers })
    stream.on('data', (chunk: Buffer) => { chunks.push(chunk) })
    stream.on('error', reject)
    stream.on('close', () => {
      if (outcome['grpc-status'] === '0') resolve(chunks)
      else reject(new Error(`etcd answered ${method} with status ${String(outcome['grpc-status'])}: ${String(outcome['grpc-message'])}`))
    })
    const request = Buffer.concat([Buffer.alloc(headBytes), ...fields])
    request.writeUInt32BE(request.length - headBytes, 1)
    stream.end(request)
  })
}

/** PutRequest: key is 1, value is 2. */
function putFields (key: string, value: string): Buffer[] {
  return [bytesField(1, Buffer.from(key)), bytesField(2, Buffer.from(value))]
}

function put (key: string, value: string): Promise<unknown> {
  return call('Put', putFields(key, value))
}

/** TxnRequest: success is 2, and in each of these request_put is 2. */
function batch (entries: Entry[]): Promise<unknown> {
  return call('Txn', entries.map(({ key, value }) => bytesField(2, bytesField(2, Buffer.concat(putFields(key, value))))))
}

/** Linearizable, which is etcd's default. */
async function range (fields: Buffer[]): Promise<Buffer> {
  return Buffer.concat(await call('Range', fields)).subarray(headBytes)
}

/** RangeRequest: key is 1. RangeResponse: kvs is 2, and in it value is 5. */
async function get (key: string): Promise<string | undefined> {
  const entry = readField(await range([bytesField(1, Buffer.from(key))]), 2)
  return entry instanceof Buffer ? readField(entry, 5)?.toString() : undefined
}

/** RangeRequest: a zero byte as key and as range_end (2) means all keys; count_only is 9. RangeResponse: count is 4. */
async function count (): Promise<number> {
  return Number(readField(await range([bytesField(1, Buffer.of(0)), bytesField(2, Buffer.of(0)), Buffer.of(9 << 3, 1)]), 4) ?? 0)
}

/** The first attempt that succeeds counts. */
function putWithRetries (key: string, value: string): Promise<unknown> {
  let timer: NodeJS.Timeout
  const begun = performance.now()
  return new Promise((resolve, reject) => {
    const attempt = (): void => {
      put(key, value).then(resolve, (error: Error) => { if (performance.now() - begun > giveUpMs) reject(error) })
    }
    timer = setInterval(attempt, retryMs)
    attempt()
  }).finally(() => { clearInterval(timer) })
}

const methods: PeerMethods = { ...new Load({ put: retryMs === undefined ? put : putWithRetries, batch, get }).methods, count }

serve({ ...methods })
