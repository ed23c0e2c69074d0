import { isAscii, isUtf8 } from 'node:buffer'
import type { IncomingMessage } from 'node:http'
import { unrefTimer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { assertHeapRoom } from '../../replicator/transactions/heap-budget.ts'
import type { Job } from './job.ts'
import { assertAllParsable, assertParsable, countValues } from './json-memory.ts'
import { whyInexact } from './json-numbers.ts'
import { adminLimits } from './protocol.ts'
import type { RequestMemory } from './request-memory.ts'
import { OBJECT_BYTES } from './request-memory.ts'

/** Storing a request's row takes two parsed copies and two encodings: for the store, and its version or preview. */
const [STORED_COPIES, STORED_ENCODINGS] = [2, 2]
const REQUEST = 'The request'

/**
 * Reads a request body and passes its JSON to `interpret`, which may run repeatedly. The body is charged to `memory`
 * before parsing. `gone` aborts a wait for memory.
 */
export async function readBody (
  request: IncomingMessage, memory: RequestMemory, gone: AbortSignal, interpret: (json: unknown) => Job
): Promise<Job> {
  const assertFits = (bytes: number): void => {
    if (bytes <= adminLimits.requestBytes) return
    throw new ReplicatorError(codes.tooLarge, `An admin request has at most ${adminLimits.requestBytes} bytes`)
  }
  assertFits(Number(request.headers['content-length'] ?? 0))
  if (request.readableDidRead) {
    throw new ReplicatorError(codes.protocol, 'The server has read the body already: put the monitor before its parser')
  }
  const chunks: Buffer[] = []
  let bytes = 0
  const stalled = unrefTimer(setTimeout(() => { request.destroy() }, adminLimits.stallMs))
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      assertFits(bytes += chunk.length)
      memory.add(OBJECT_BYTES + chunk.length)
      chunks.push(chunk)
      if (bytes > adminLimits.smallRequestBytes) await memory.waitForRoom(gone)
    }
  } finally {
    clearTimeout(stalled)
  }
  const body = Buffer.concat(chunks.splice(0))
  const values = countValues(body)
  return await memory.expand(() => {
    memory.addValues(values)
    const { text, json } = parse(body)
    const job = interpret(json)
    if (job.storesJson !== true) return job
    assertAllParsable([text], () => REQUEST, STORED_COPIES, STORED_ENCODINGS)
    const why = whyInexact(text)
    if (why !== undefined) throw new ReplicatorError(codes.protocol, why)
    return job
  }, gone)
}

function parse (body: Uint8Array): { text: string, json: unknown } {
  // UTF-16 without a byte order mark can be valid UTF-8, but its first character then has a zero byte.
  if (!isUtf8(body) || body.subarray(0, 2).includes(0)) {
    const remedy = body[0] === 0x1f && body[1] === 0x8b ? 'send it without gzip' : 'convert it to that encoding'
    throw new ReplicatorError(codes.protocol, `The body of the request is not UTF-8: ${remedy}`)
  }
  if (body.length > adminLimits.smallRequestBytes) assertHeapRoom((isAscii(body) ? 1 : 2) * body.length, REQUEST)
  const text = new TextDecoder().decode(body) || '{}'
  assertParsable(text, () => REQUEST)
  try {
    return { text, json: JSON.parse(text) }
  } catch (error) {
    // The parser gives the position of the mistake, or quotes the text around it.
    const where = (error as Error).message.replace(/\s+/g, ' ')
    throw new ReplicatorError(codes.protocol, `The body of the request is not JSON: ${where}`)
  }
}
