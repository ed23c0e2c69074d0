import { abortable, onAbort } from '../../base/wait.ts'
import type { LiveEvent } from '../format.ts'
import { FORMAT } from '../format.ts'
import { errorOf } from './error.ts'

export type Fetch = (url: string, init: RequestInit & { headers: Record<string, string> }) => Promise<Response>

export interface Settings {
  readonly user: string
  readonly fetch: Fetch
  readonly timeoutMs: number
}

/**
 * The whole events of each chunk of one request; none for a heartbeat. It never ends but by throwing, and only
 * LEVEL_CONNECTION_LOST is worth a retry. It aborts `attempt` when it ends.
 */
export async function * connect (
  url: string, position: string, { user, fetch, timeoutMs }: Settings, attempt: AbortController
): AsyncGenerator<LiveEvent[], never, void> {
  const { signal } = attempt
  let silenceMs = timeoutMs
  const wait = async <T>(promise: () => Promise<T>): Promise<T> => {
    const timer = setTimeout(() => { attempt.abort(new Error(`No answer for ${silenceMs} ms`)) }, silenceMs)
    try {
      return await abortable(promise(), signal)
    } catch (error) {
      throw errorOf('LEVEL_CONNECTION_LOST', 'The connection failed', signal.reason ?? error)
    } finally {
      clearTimeout(timer)
    }
  }
  try {
    const headers = { accept: 'text/event-stream', ...position === '' ? {} : { 'last-event-id': position } }
    const reader = bodyOf(await wait(() => fetch(url, { headers, signal, cache: 'no-store' }))).getReader()
    // For a `fetch` that ignores its signal. This rejects if the stream has failed, which a read has told.
    onAbort(signal, () => { reader.cancel().catch(() => {}) })
    const decoder = new TextDecoder()
    let isOpen = false
    let rest = ''
    for (;;) {
      const { done, value } = await wait(() => reader.read())
      if (done) throw errorOf('LEVEL_CONNECTION_LOST', 'The server ended the stream')
      const lines = decoder.decode(value, { stream: true }).split('\n')
      lines[0] = rest + (lines[0] as string)
      rest = lines.pop() as string
      const events = lines.filter(line => line.startsWith('data:')).map(parse)
      const [first] = events
      if (!isOpen && first !== undefined) {
        if (first?.type !== 'open' || first.format !== FORMAT) throw protocolError('The stream has an unknown format')
        if (first.user !== user) {
          throw errorOf('LEVEL_UNAUTHORIZED', "The stream is not that of the user in the option 'user'")
        }
        silenceMs += first.heartbeatMs
        isOpen = true
      }
      yield events
    }
  } finally {
    attempt.abort()
  }
}

function bodyOf ({ status, headers, body }: Response): ReadableStream<Uint8Array> {
  if (status === 200 && body !== null && headers.get('content-type')?.startsWith('text/event-stream')) return body
  const message = `The server answered ${status}, and no event stream`
  if (status === 401 || status === 403) throw errorOf('LEVEL_UNAUTHORIZED', message)
  if (status >= 500 || status === 408 || status === 429) throw errorOf('LEVEL_CONNECTION_LOST', message)
  throw protocolError(message)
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
