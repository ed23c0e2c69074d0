import type { Environment } from '../base/env.ts'
import { notWritten } from '../base/errors.ts'
import type { Settings } from '../config/options.ts'
import type { Node } from './node.ts'
import { reachLevel } from './reach-level.ts'
import { queueFullError, refuse } from './refusal.ts'

/**
 * Holds back a write until the cluster's protocol level is known, and rejects it if that is too low. Later writes queue
 * behind it.
 */
export class LevelQueue {
  readonly #settings: Settings
  readonly #env: Environment
  readonly #held = { size: 0, bytes: 0 }
  /** Resolves when the last held write has been submitted or refused. */
  #last: Promise<unknown> = Promise.resolve()

  constructor (settings: Settings, env: Environment) {
    this.#settings = settings
    this.#env = env
  }

  write (node: Node, body: Uint8Array, key: string, level: number, owns: boolean): Promise<void> {
    const held = this.#held
    const suffices = level === 1 || (node.info.knownView?.level ?? 0) >= level
    if (suffices && held.size === 0) return node.requests.write(body, key, owns)
    const refusal = queueFullError(held, body.length, this.#settings)
    if (refusal !== null) return refuse(this.#env, refusal)
    held.size++
    held.bytes += body.length
    // The writes wait concurrently, or their timeouts would add up while the cluster is unreachable.
    const reached = Promise.resolve().then(() =>
      suffices ? null : reachLevel(node, 'TTLs and ephemeral keys', level))
    const turn = Promise.allSettled([this.#last, reached]).then(() => reached)
    const written = turn.then(() => node.requests.write(body, key, owns), error => { throw notWritten(error) })
    this.#last = Promise.allSettled([turn]).then(() => {
      held.size--
      held.bytes -= body.length
    })
    return written
  }
}
