import type { ListenOptions } from 'node:net'
import { asyncDispose } from '../../base/async-dispose.ts'
import type { Environment } from '../../base/env.ts'
import { realEnvironment } from '../../base/env.ts'
import { codes } from '../../base/errors.ts'
import { isShortage } from '../../base/shortage.ts'
import { backoff, retry } from '../../base/wait.ts'
import type { ServedNetwork } from '../internals.ts'
import type { BoundPort, Listener } from '../../net/stream-network.ts'

type Listening = Pick<ServedNetwork, 'listen'>

interface Port {
  readonly options: number | ListenOptions
  /** Null while the port is not bound. */
  listener: Promise<BoundPort | null> | null
  /** Aborts the retries of binding. */
  attempts?: AbortController
}

/** The ports that the program listens on, which each new node binds again. */
export class Ports {
  readonly #wanted = new Set<Port>()

  get size (): number { return this.#wanted.size }

  async add (network: Listening, options: number | ListenOptions): Promise<Listener> {
    const binding = network.listen(options)
    const port: Port = { options, listener: binding.catch(() => null) }
    this.#wanted.add(port)
    const close = async (): Promise<void> => {
      this.#wanted.delete(port)
      await unbind(port)
    }
    try {
      return { address: (await binding).address, close, [asyncDispose]: close }
    } catch (error) {
      this.#wanted.delete(port)
      throw error
    }
  }

  /** Binds all unbound ports, retrying while descriptors are short. */
  bind (network: Listening, onError: (error: Error) => void, env: Environment = realEnvironment): void {
    for (const port of this.#wanted) {
      const { options } = port
      if (typeof options === 'object' && options.signal?.aborted === true) continue
      if (port.listener !== null) continue
      const { signal } = port.attempts = new AbortController()
      const binding = retry(() => network.listen(options), { when: isShortage, pause: backoff(env, 50, 2000), signal })
      port.listener = binding.catch((error: Error & { code?: string }) => {
        // Ignore errors caused by a shutdown.
        if (error.code !== codes.closed && !signal.aborted) onError(error)
        return null
      })
    }
  }

  async unbind (): Promise<void> {
    await Promise.all([...this.#wanted].map(unbind))
  }
}

async function unbind (port: Port): Promise<void> {
  const { listener } = port
  port.listener = null
  port.attempts?.abort()
  await (await listener)?.close()
}
