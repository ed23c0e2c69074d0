import { CLOCK_RATE_BOUND } from '../model/constants.ts'
import type { Host } from '../model/host.ts'
import type { MemberId } from '../model/entry.ts'
import type { Message } from '../model/messages.ts'
import type { View } from '../model/view.ts'

const RENEWALS_PER_TIMEOUT = 10
/** Enough to cover all renewals that can still be answered in time. */
const SENT_RENEWALS_MAX = 32
/** Locks wait for a session's first answer, and a coordinator without a lease gives none. So ask again this soon. */
const REPEAT_MS = 200

interface Instant {
  readonly now: number
  readonly wall: number
}

/**
 * Renews the session that keeps this incarnation's ephemeral keys alive. It times the session from each request, on
 * both clocks and with a safety margin, so this node sees the expiry before any other can.
 */
export class Ownership {
  readonly #host: Host
  readonly #isStuck: () => boolean
  /** The session timeout; 0 without ephemeral keys. */
  #sessionMs = 0
  #origin = 0
  #sent: Instant[] = []
  #repeatAt = 0
  #answered: Instant | null = null
  #resigns = false
  #coordinator: MemberId | null = null
  #epoch = 0

  /**
   * `isStuck`: whether this node's disk hangs, and the cluster continues without it. The node then lets its session
   * expire, or it would keep locks that it can neither use nor release.
   */
  constructor (host: Host, isStuck = (): boolean => false) {
    this.#isStuck = isStuck
    this.#host = host
  }

  get isActive (): boolean {
    return this.#sessionMs > 0
  }

  get sessionMs (): number { return this.#sessionMs }

  /** Starts the session, at the first ephemeral write. */
  begin (sessionMs: number): void {
    if (this.#sessionMs > 0) return
    this.#sessionMs = sessionMs
    this.#sendRenew()
  }

  /** How long this node is still guaranteed to own its ephemeral keys. */
  remainingMs (now: number, wall: number): number {
    if (this.#answered === null || this.#resigns) return 0
    const slack = this.#sessionMs * CLOCK_RATE_BOUND
    const passed = Math.max(now - this.#answered.now, wall - this.#answered.wall)
    // Tolerate small wall-clock corrections. A larger step back could hide a suspend, which stops the monotonic clock.
    return wall < this.#answered.wall - slack ? 0 : Math.max(0, this.#sessionMs - 2 * slack - passed)
  }

  /** The time for two renewals, or less if the session ends sooner by the monotonic clock alone. */
  graceMs (now: number): number {
    return Math.min(2 * this.#sessionMs / RENEWALS_PER_TIMEOUT, this.remainingMs(now, this.#answered?.wall ?? 0))
  }

  /** Sets the origin id (0 for none). Keys owned under the previous id are lost. */
  onOrigin (origin: number): void {
    if (origin === this.#origin) return
    this.#origin = origin
    this.#sent = []
    this.#answered = null
    this.#sendRenew()
  }

  end (): void {
    this.#sessionMs = 0
    this.#resigns = false
    this.#sent = []
    this.#answered = null
  }

  connect (coordinator: MemberId | null, epoch: number): void {
    this.#coordinator = coordinator
    this.#epoch = epoch
    this.#sendRenew()
  }

  onTick (): void {
    // Repeat a resignation at each tick: a caller may be waiting, and the view may have only just opened.
    if (this.#isDue || this.#resigns) this.#sendRenew()
    else if (this.#answered === null && this.#host.now >= this.#repeatAt) this.#sendRenew(this.#sent.at(-1))
  }

  /** Renews on any input, because background tabs tick only once a minute but still receive messages. */
  onInput (): void {
    if (this.#isDue && !this.#resigns) this.#sendRenew()
  }

  get #isDue (): boolean {
    const last = this.#sent[this.#sent.length - 1]
    return last === undefined || this.#host.now - last.now >= this.#sessionMs / RENEWALS_PER_TIMEOUT
  }

  /** Records a renewal, or forwards it to the observer that it addresses. */
  onRenewed (message: Message & { type: 'renewed' }): void {
    const { node, origin, sent } = message
    if (node !== this.#host.self) return this.#host.send(node, message)
    const instant = origin === this.#origin ? this.#sent.find(({ now }) => now === sent) : undefined
    if (instant !== undefined && instant.now > (this.#answered?.now ?? -1)) this.#answered = instant
  }

  /** Releases the ephemeral keys after this node's removal. */
  onRemoved ({ coordinator, epoch }: View): void {
    if (!this.isActive || epoch === this.#epoch) return
    this.#resigns = true
    this.connect(coordinator, epoch)
  }

  /** Releases the ephemeral keys, so that nobody waits for the session timeout. */
  resign (): void {
    this.#resigns = true
    this.#sendRenew()
  }

  /** A repeated renewal keeps its time, so that it displaces none whose answer is still on a slow link. */
  #sendRenew ({ now, wall }: Instant = this.#host): void {
    if (!this.isActive || this.#origin === 0 || this.#coordinator === null) return
    if (!this.#resigns && this.#isStuck()) return
    this.#repeatAt = this.#host.now + REPEAT_MS
    const sent = Math.floor(now)
    if (this.#sent[this.#sent.length - 1]?.now !== sent) {
      this.#sent = [...this.#sent.slice(1 - SENT_RENEWALS_MAX), { now: sent, wall }]
    }
    this.#host.send(this.#coordinator, {
      type: 'renew',
      epoch: this.#epoch,
      origin: this.#origin,
      sent,
      ends: this.#resigns
    })
  }
}
