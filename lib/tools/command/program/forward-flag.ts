/** Reads the `--forward` of `quorum-level run`. */
import { isIP, SocketAddress } from 'node:net'
import { quoted } from '../../../base/quoted.ts'
import type { Forward } from '../../../run/forward/messages.ts'
import { UsageError } from '../command.ts'

/** `taken` has the node's own ports, by their flags. */
export function readForwards (texts: readonly string[], taken: Record<string, number | undefined>): Forward[] {
  const forwards = texts.map(readForward)
  for (const { port, target } of forwards) {
    if (forwards.some(other => other.port === target)) {
      throw new UsageError(
        `--forward would lead to itself: ${target} is both a PORT and a PROGRAM_PORT. Let callers use another port ` +
          `than the program's, like --forward ${target === 8000 ? 8001 : 8000}:${target}`
      )
    }
    if (forwards.some(other => other.port === port && other.target !== target)) {
      throw new UsageError(`--forward leads port ${port} to two ports of the program. Give each a PORT of its own`)
    }
    for (const [flag, own] of Object.entries(taken)) {
      if (own === port || own === target) throw new UsageError(`--forward and --${flag} must differ: both have ${own}`)
    }
  }
  return forwards
}

/** The program's port may have no authentication, so it is open to the network only if an address says so. */
function readForward (text: string): Forward {
  const [, bracketed, plain, ...words] = /^(?:(?:\[(.+)\]|(.+)):)?(\d+):(\d+)$/.exec(text.trim()) ?? []
  const [port = 0, target = 0] = words.map(Number)
  const address = (bracketed ?? plain ?? 'localhost').replace(/^localhost$/i, '127.0.0.1')
  if (isIP(address) === 0 || [port, target].some(one => one < 1 || one > 65_535)) {
    throw new UsageError(
      `--forward takes [IP:]PORT:PROGRAM_PORT, like 8000:8080, 0.0.0.0:80:8080 or [::]:80:8080, not ${quoted(text)}`
    )
  }
  const isShortened = isIP(address) === 6 && !address.includes('%')
  return { host: isShortened ? new SocketAddress({ address, family: 'ipv6' }).address : address, port, target }
}
