import { toBytes } from '../../base/text.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { nameOf } from '../../core/model/view.ts'
import type { DamageRecord } from '../../store/damage.ts'
import { damageIn, readRecords, unexpired } from '../../store/damage.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'
import type { ScrubHost } from './host.ts'
import type { DamageReport } from './report.ts'

/** A node's report of damage in its own files. Each list is oldest first. */
interface Notice {
  readonly setAside: readonly DamageRecord[]
  /** Has one record if damage has stopped the node. */
  readonly stopped: readonly DamageRecord[]
}

const KEY = 'damage'
const NO_LINE = '0'.repeat(16)
const JSON_BYTES_MAX = 32 * 1024

/** Exchanges reports of damaged files with peers. See `spec/scrub.md`, "Notices". */
export class DamageNotices {
  readonly #host: ScrubHost
  readonly #received = new Map<MemberId, Notice>()
  #stopped: DamageRecord[] = []

  constructor (host: ScrubHost) {
    this.#host = host
  }

  /** The damage reported by this node, members and connected nodes, oldest first. */
  get reports (): DamageReport[] {
    const host = this.#host
    const view = host.core()?.knownView ?? null
    this.#forgetDeparted()
    const peers = this.#received.size === 0 ? [] : host.peers()
    const heard = [...this.#received].flatMap(([id, { setAside, stopped }]) => {
      const name = view?.members.includes(id) === true ? nameOf(view, id) : peers.find(peer => peer.id === id)?.name
      return reportsOf({ id, name: name ?? '' }, { setAside: unexpired(setAside, host.env.wall()), stopped })
    })
    return [...reportsOf(host.self(), this.#own), ...heard].sort((a, b) => a.at - b.at)
  }

  /** Drops a reconnected peer's old notice, which it resends if still valid, and sends ours. */
  onUp (peer: MemberId): void {
    this.#received.delete(peer)
    if (this.#host.setAsides().length > 0) this.#host.send(peer, encodeNotice(this.#own))
  }

  /** Announces a failure caused by damage. Call it before the connections close. */
  onFailed (error: Error): void {
    const damage = damageIn(error)
    if (damage === null) return
    this.#stopped = [{ at: Math.floor(this.#host.env.wall()), ...damage }]
    this.announce()
  }

  announce (): void {
    const message = encodeNotice(this.#own)
    for (const { id } of this.#host.peers()) this.#host.send(id, message)
  }

  onMessage (from: MemberId, message: ScrubMessage): void {
    const notice = decodeNotice(message)
    if (notice === null) return
    this.#forgetDeparted()
    this.#received.set(from, notice)
  }

  get #own (): Notice {
    const setAside = this.#host.setAsides()
    // Omit a failure whose data were set aside later, to avoid reporting it twice.
    return { setAside, stopped: this.#stopped.filter(({ at }) => !setAside.some(later => later.at >= at)) }
  }

  #forgetDeparted (): void {
    if (this.#received.size === 0) return
    const known = new Set([...this.#host.core()?.knownView?.members ?? [], ...this.#host.peers().map(({ id }) => id)])
    for (const id of this.#received.keys()) if (!known.has(id)) this.#received.delete(id)
  }
}

function reportsOf ({ id, name }: Pick<DamageReport, 'id' | 'name'>, { setAside, stopped }: Notice): DamageReport[] {
  return [
    ...setAside.map(record => ({ id, name, state: 'set-aside' as const, ...record })),
    ...stopped.map(record => ({ id, name, state: 'stopped' as const, ...record }))
  ]
}

/** Encodes a notice as COMPARED with id 0, which matches no request, so older releases ignore it. */
function encodeNotice (notice: Notice): ScrubMessage {
  const entries = [[toBytes(KEY), toBytes(JSON.stringify(notice))] as const]
  const digest = { end: new Uint8Array(0), position: 0, line: NO_LINE, checksum: 0, entries }
  return { type: 'compared', id: 0, digest }
}

/** Null for any other message, and for a malformed notice. */
function decodeNotice (message: ScrubMessage): Notice | null {
  if (message.type !== 'compared' || message.id !== 0) return null
  const decoder = new TextDecoder()
  const [key, value] = message.digest?.entries[0] ?? []
  if (value === undefined || value.length > JSON_BYTES_MAX || decoder.decode(key) !== KEY) return null
  try {
    const { setAside, stopped } = JSON.parse(decoder.decode(value)) as Record<keyof Notice, unknown>
    return { setAside: readRecords(setAside), stopped: readRecords(stopped).slice(-1) }
  } catch {
    return null
  }
}
