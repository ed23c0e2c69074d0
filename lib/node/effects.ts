import createDebug from 'debug'
import type { Effect } from '../core/model/effects.ts'
import type { Group } from '../core/model/entry.ts'
import type { Links } from '../net/links/links.ts'
import { describe } from '../wire/describe.ts'
import { describeDelay } from './describe.ts'
import type { Images } from './image-host.ts'
import type { LogWatcher } from './log-watcher.ts'
import type { StopState } from './rejection.ts'
import type { Requests } from './requests.ts'
import type { NodeInfo } from './node-info.ts'
import type { Tracer } from './tracer.ts'
import type { VerdictHandler } from './verdicts.ts'
import type { WriteHistory } from './write-history.ts'

const debug = createDebug('quorum-level:node')
const debugWrite = createDebug('quorum-level:write')

interface EffectsHost extends StopState {
  readonly requests: Requests
  readonly history: WriteHistory
  readonly images: Images | undefined
  readonly waitingFor: string
}

/** Dispatches each effect of the core to the component that carries it out. */
export class EffectExecutor {
  watcher: LogWatcher | null = null
  /** The groups of the most recently started apply. */
  applying: readonly Group[] = []
  readonly #host: EffectsHost
  readonly #info: NodeInfo
  readonly #links: Links
  readonly #verdicts: VerdictHandler
  readonly #tracer: Tracer

  constructor (host: EffectsHost, info: NodeInfo, links: Links, verdicts: VerdictHandler, tracer: Tracer) {
    this.#host = host
    this.#info = info
    this.#links = links
    this.#verdicts = verdicts
    this.#tracer = tracer
  }

  execute (effect: Effect): void {
    this.#tracer.onEffect(effect)
    const { core, disk } = this.#info
    switch (effect.type) {
      case 'persist':
        if (effect.persist.reset !== null) {
          this.watcher?.onReset()
          this.#host.history.stop()
        }
        disk?.execute(effect)
        break
      case 'send':
        if (debugWrite.enabled) {
          debugWrite('%s -> %s %s', this.#info.label, effect.to.slice(0, 8), describe(effect.message))
        }
        this.#links.send(effect.to, effect.message)
        break
      case 'apply':
        debugWrite('%s applies up to %d', this.#info.label, effect.through)
        this.applying = effect.groups
        disk?.execute(effect)
        break
      case 'restore':
      case 'load':
      case 'chunk':
      case 'digest':
        disk?.execute(effect)
        break
      case 'image':
        this.#host.images?.take(effect.from, effect.applied)
        break
      case 'settle':
        this.#host.requests.callers.settle(effect.ticket, effect.settlement, this.#host, () =>
          describeDelay(core, this.#host.waitingFor, this.#links)
        )
        break
      case 'disconnect':
        debug('%s disconnects %s, which %s', this.#info.label, effect.peer.slice(0, 8), effect.reason)
        this.#links.disconnect(effect.peer, effect.isFault)
        break
      case 'autopilot':
      case 'diverged':
      case 'conflict':
      case 'denied':
      case 'removed':
      case 'refused':
        this.#verdicts.handle(effect)
        break
      default:
        effect satisfies never
    }
  }
}
