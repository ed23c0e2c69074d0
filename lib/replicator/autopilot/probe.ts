import type { Environment } from '../../base/env.ts'
import type { Expulsion } from '../../core/model/autopilot.ts'
import type { Input } from '../../core/model/effects.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { StatusMessage } from '../../core/model/messages.ts'
import { Links } from '../../net/links/links.ts'
import type { Address, Network } from '../../net/network.ts'
import type { Resolver } from '../../net/resolver.ts'
import type { Settings } from '../../config/options.ts'
import { nonceBytes } from '../../wire/identity.ts'

export interface ProbeOptions {
  readonly network: Network
  readonly settings: Settings
  readonly env: Environment
  readonly resolver: Resolver | undefined
  /**
   * The id of the cluster to probe. Only its nodes, or its successor's after `recover()`, are accepted; if empty, any
   * are.
   */
  readonly cluster: string
  readonly peers: readonly Address[]
}

/**
 * Collects the other nodes' statuses, without a store or core. It connects under a random id and sends no STATUS, so it
 * never votes, and nodes that list its address cannot found a cluster meanwhile.
 */
export class Probe {
  readonly id: MemberId
  readonly statuses = new Map<MemberId, StatusMessage>()
  readonly expulsions = new Map<MemberId, readonly Expulsion[]>()
  readonly #links: Links

  constructor ({ network, settings, env, resolver, cluster, peers }: ProbeOptions) {
    const [id, nonce] = [env.randomBytes(16).toHex(), env.randomBytes(nonceBytes).toHex()]
    this.id = id
    const isObserver = settings.role === 'observer'
    const owner =
      { id, start: 1, history: [nonce], name: settings.name, cluster, knownView: null, isObserver, floor: 1 }
    // Errors of connections show in `missing`.
    const ignore = (): void => {}
    this.#links = new Links(network, settings, env, resolver, owner, {
      onInput: input => { this.#take(input) },
      onOutput: () => { env.nextTurn(() => { this.#links.flush() }) },
      onConnect: ignore,
      onDisconnect: ignore,
      onReconnect: ignore,
      onFail: ignore,
      onError: ignore,
      onRefused: ignore,
      onSighting: ignore,
      onAddresses: ignore
    })
    for (const peer of peers) this.#links.addConfigured(peer, false)
    this.#links.start({ sightings: new Map(), addresses: [] })
  }

  /** The addresses and names without a connected peer, each with its last error. */
  get missing (): string[] { return this.#links.missing }

  /** Stops probing. The caller must close the network itself. */
  stop (): void { this.#links.stop() }

  #take (input: Input): void {
    if (input.type === 'down') {
      this.statuses.delete(input.peer)
      this.expulsions.delete(input.peer)
    } else if (input.type === 'message') {
      const { from, message } = input
      if (message.type === 'status') this.statuses.set(from, message)
      if (message.type === 'autopilot') this.expulsions.set(from, message.expulsions)
    }
  }
}
