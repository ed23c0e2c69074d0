import { abortable, onAbort } from '../../../base/wait.ts'
import type { LiveEvent, Mutators, Push } from '../format.ts'
import { FORMAT } from '../format.ts'
import type { CopyError } from '../../../base/page/error.ts'
import { errorOf } from '../../../base/page/error.ts'

export type Fetch = (url: string, init: RequestInit & { headers: Record<string, string> }) => Promise<Response>

export interface Settings {
  readonly user: string
  readonly fetch: Fetch
  readonly renew: () => unknown
  readonly timeoutMs: number
  readonly mutators: Mutators | undefined
}

const STREAM = 'text/event-stream'
/** How many bytes of a stream are read while earlier changes are stored. */
const READ_AHEAD = { highWaterMark: 8 * 2 ** 20 }
/** Chunks that have already arrived are joined up to this size, so that a burst of changes is stored in one batch. */
const JOINED_BYTES = 2 ** 18
/** The statuses with which a route may answer an unknown `Accept` header. */
const UNMATCHED = [200, 400, 404, 406, 415]
const AWAY = ': the server is away, or a proxy buffers the stream'
/** The server sends its first event together with the headers. */
const BUFFERED = ' after the headers: a proxy buffers the stream'

/**
 * Yields one request's events as they arrive, starting with `open`; a heartbeat yields an empty array. Ends only by
 * throwing, and then aborts `attempt`. LEVEL_UNAUTHORIZED means a logout, not just an expired token. `watched` is a
 * device whose progress the stream should report.
 */
export async function * connect (
  url: string, position: string, { user, fetch, renew, timeoutMs }: Settings, attempt: AbortController,
  push?: Push, watched?: string | null
): AsyncGenerator<LiveEvent[], never, void> {
  const { signal } = attempt
  let silenceMs = timeoutMs
  /** `silence` explains a timeout in the error message. */
  const wait = async <T>(promise: () => Promise<T>, silence: string): Promise<T> => {
    const timer = setTimeout(() => { attempt.abort(new Error(`No answer for ${silenceMs} ms${silence}`)) }, silenceMs)
    try {
      return await abortable(promise(), signal)
    } catch (error) {
      const cause = signal.reason ?? error
      throw errorOf('LEVEL_CONNECTION_LOST', `The connection failed: ${cause?.message}`, cause)
    } finally {
      clearTimeout(timer)
    }
  }
  try {
    // Content negotiation does not match a type with an unknown parameter, so the plain type is listed, too.
    let accept = watched ? `${STREAM}, ${STREAM}; device=${watched}` : STREAM
    const request = (): Promise<Response> => {
      const headers = { accept, ...position === '' ? {} : { 'last-event-id': position } }
      const post = push &&
        { method: 'POST', body: JSON.stringify(push), headers: { ...headers, 'content-type': 'application/json' } }
      return wait(() => fetch(url, { headers, signal, cache: 'no-store', ...post }), AWAY)
    }
    let response = await request()
    // Only the request right after a renewal is final: during an outage, the new token may expire as well.
    if (isDenied(response) && await wait(async () => renew(), ' from renew()') !== false) response = await request()
    // A route may compare the whole header. Its stream then reports no progress, and the page repeats its push.
    if (watched && !push && !isStream(response) && UNMATCHED.includes(response.status)) {
      void Promise.allSettled([response.body?.cancel()])
      accept = STREAM
      const plain = await request()
      // No `renew()` preceded this request, so a refusal does not mean a logout.
      if (isStream(plain)) response = plain
    }
    let unread = 0
    // WebKit withholds a chunk that arrives while nobody reads, until the next one does (its bug 322545).
    const buffer = new TransformStream<Uint8Array, Uint8Array>({
      transform (chunk, controller) {
        unread++
        controller.enqueue(chunk)
      }
    }, {}, new ByteLengthQueuingStrategy(READ_AHEAD))
    const reader = bodyOf(response, push).pipeThrough(buffer).getReader()
    // For a `fetch` that ignores its signal. `cancel()` rejects only with an error that a read has already reported.
    onAbort(signal, () => { reader.cancel().catch(() => {}) })
    const decoder = new TextDecoder()
    let isOpen = false
    let rest = ''
    for (;;) {
      let [text, bytes] = ['', 0]
      do {
        const { done, value } = await wait(() => reader.read(), isOpen ? AWAY : BUFFERED)
        if (done) throw errorOf('LEVEL_CONNECTION_LOST', 'The server ended the stream')
        text += decoder.decode(value, { stream: true })
        bytes += value.length
      } while (--unread > 0 && bytes < JOINED_BYTES)
      const lines = text.split('\n')
      lines[0] = rest + (lines[0] as string)
      rest = lines.pop() as string
      const events = lines.filter(line => line.startsWith('data:')).map(parse)
      const [first] = events
      if (!isOpen && first !== undefined) {
        if (first?.type !== 'open' || first.format !== FORMAT) throw protocolError('The stream has an unknown format')
        if (first.user !== user) {
          throw errorOf('LEVEL_UNAUTHORIZED', "The stream is not that of the user in the option 'user'")
        }
        // A redirect, or a `fetch` that drops the method, turns a POST into a GET.
        if (push && !first.receipt) throw protocolError('The server has not received the mutations')
        silenceMs += first.heartbeatMs
        isOpen = true
      }
      if (isOpen) yield events
    }
  } finally {
    attempt.abort()
  }
}

function isDenied ({ status }: Response): boolean {
  return status === 401 || status === 403
}

function isStream ({ status, headers }: Response): boolean | undefined {
  return status === 200 && headers.get('content-type')?.startsWith(STREAM)
}

function bodyOf (response: Response, push: Push | undefined): ReadableStream<Uint8Array> {
  const { status, body } = response
  if (body !== null && isStream(response)) return body
  const message = `The server answered ${status}${push ? ' to a push' : ''}, and no event stream`
  const isAway = status >= 500 || status === 408 || status === 429
  // Only a refused GET is a logout.
  const refusal = isDenied(response) && !push ? 'LEVEL_UNAUTHORIZED' : 'LEVEL_PROTOCOL_ERROR'
  throw Object.assign(errorOf(isAway ? 'LEVEL_CONNECTION_LOST' : refusal, message), { status })
}

/** Whether the server refused the request, and so ran no mutation. */
export function isRefused ({ status = 0 }: CopyError): boolean {
  return status >= 400 && status < 500 && status !== 408
}

function parse (line: string): LiveEvent {
  try {
    return JSON.parse(line.slice('data:'.length))
  } catch {
    throw protocolError('An event is not JSON')
  }
}

function protocolError (message: string): Error {
  return errorOf('LEVEL_PROTOCOL_ERROR', message)
}
