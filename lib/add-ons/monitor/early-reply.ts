import type { ServerResponse } from 'node:http'
import { finished } from 'node:stream'
import { unrefTimer } from '../../base/env.ts'
import { adminLimits } from '../http-api/protocol.ts'

/**
 * Answers a request whose body may still be arriving, and closes the connection. The reply goes out at once, but the
 * rest of the body is discarded before the close. Unread bytes would cause a TCP reset, and a client that sends
 * everything before it reads would never see the reply.
 */
export function replyEarly (response: ServerResponse, status: number, headers: object, body: string): void {
  response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body), connection: 'close' })
  response.write(body)
  let silent = unrefTimer(setTimeout(end, adminLimits.lingerMs))
  const overdue = unrefTimer(setTimeout(end, adminLimits.stallMs))
  const discard = (): void => {
    clearTimeout(silent)
    silent = unrefTimer(setTimeout(end, adminLimits.lingerMs))
  }
  const unlisten = finished(response.req.on('data', discard).resume(), end)

  function end (): void {
    clearTimeout(silent)
    clearTimeout(overdue)
    unlisten()
    response.req.off('data', discard)
    response.end()
  }
}
