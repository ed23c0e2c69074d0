import type { Duplex } from 'node:stream'
import { duplexPair } from './duplex-pair.ts'
import { setNoDelay } from './transport.ts'

type Source = NodeJS.EventEmitter & { readonly remoteAddress?: string, readonly destroyed?: boolean, destroy? (): void }

/**
 * A stream for the user to pipe to and from a connection, and the end that belongs to us.
 *
 * pipe() does not tell when its source fails or is closed without an end, and does not close
 * the source when its destination is gone; so both are done here.
 */
export function serverStream (): { outer: Duplex, inner: Duplex } {
  const [outer, inner] = duplexPair()

  outer.on('error', () => {})
  outer.on('pipe', (source: Source) => {
    const onGone = () => { if (!outer.writableEnded) outer.destroy() }
    // This comes first, because some streams emit an error when they are destroyed.
    source.on('error', onGone)
    // One of the two may have been closed before the user has piped them.
    if (outer.destroyed) return source.destroy?.()
    // As with a socket of ours.
    setNoDelay(source as Duplex)
    Object.assign(inner, { remoteAddress: source.remoteAddress })
    source.on('close', onGone)
    outer.once('unpipe', onGone)
    outer.once('close', () => source.destroy?.())
    if (source.destroyed === true) onGone()
  })

  return { outer, inner }
}
