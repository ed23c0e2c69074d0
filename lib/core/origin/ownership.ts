import { CLOCK_RATE_BOUND } from '../model/constants.ts'
import type { Host } from '../model/host.ts'
import type { MemberId } from '../model/entry.ts'
import type { Message } from '../model/messages.ts'
import type { View } from '../model/view.ts'

/** An owner renews its session this many times before that could end. */
const RENEWALS_PER_TIMEOUT = 10
/** Questions that can still be answered in time. */
const SENT_RENEWALS_MAX = 32

interface Instant {
  readonly now: number
  readonly wall: number
}

/**
 * What this start of the node knows of the keys that belong to it: they do as long as the coordinator has heard of it.
 * It counts from when it asked, by both of its clocks, and less than the coordinator does; so it knows that they are
 * gone before any other node can.
 */
export class Ownership {
  readonly #host: Host
  /** For how long this node may be silent; 0: it owns nothing. */
  #sessionMs = 0
  #origin = 0
  #sent: Instant[] = []
  #answered: Instant | null = null
  #resigns = false
  #coordinator: MemberId | null = null
  #epoch = 0

  constructor (host: Host) {
    this.#host = host
  }

  get isActive (): boolean {
    return this.#sessionMs > 0
  }

  get sessionMs (): number { return this.#sessionMs }

  /** A write is called whose keys belong to this node. */
  begin (sessionMs: number): void {
    if (this.#sessionMs > 0) return
    this.#sessionMs = sessionMs
    this.#sendRenew()
  }

  /** For how long, in milliseconds, no other node can own this node's keys; 0: that may be over. */
  remainingMs (now: number, wall: number): number {
    if (this.#answered === null || this.#resigns) return 0
    const slack = this.#sessionMs * CLOCK_RATE_BOUND
    const passed = Math.max(now - this.#answered.now, wall - this.#answered.wall)
    // A wall clock is put right now and then; one that was put back by more may hide that the other has stood still.
    return wall < this.#answered.wall - slack ? 0 : Math.max(0, this.#sessionMs - 2 * slack - passed)
  }

  /** This node has this id now, 0 for none: what it owned under another is gone. */
  onOrigin (origin: number): void {
    if (origin === this.#origin) return
    this.#origin = origin
    this.#sent = []
    this.#answered = null
    this.#sendRenew()
  }

  /** All of it is gone. */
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
    // Somebody may wait until it has given them up, and the coordinator may not have opened its view before.
    if (this.#isDue || this.#resigns) this.#sendRenew()
  }

  /** Browsers let a page that nobody looks at tick once a minute; but messages get through. */
  onInput (): void {
    if (this.#isDue && !this.#resigns) this.#sendRenew()
  }

  get #isDue (): boolean {
    const last = this.#sent[this.#sent.length - 1]
    return last === undefined || this.#host.now - last.now >= this.#sessionMs / RENEWALS_PER_TIMEOUT
  }

  /** The answer may be for an observer to which only this member has a way. */
  onRenewed (message: Message & { type: 'renewed' }): void {
    const { node, origin, sent } = message
    if (node !== this.#host.self) return this.#host.send(node, message)
    const instant = origin === this.#origin ? this.#sent.find(({ now }) => now === sent) : undefined
    if (instant !== undefined && instant.now > (this.#answered?.now ?? -1)) this.#answered = instant
  }

  /** The cluster goes on without this node, in this view: its keys go with it. */
  onRemoved ({ coordinator, epoch }: View): void {
    if (!this.isActive || epoch === this.#epoch) return
    this.#resigns = true
    this.connect(coordinator, epoch)
  }

  /** This node gives up its keys: no other has to wait until it is missed. */
  resign (): void {
    this.#resigns = true
    this.#sendRenew()
  }

  #sendRenew (): void {
    if (!this.isActive || this.#origin === 0 || this.#coordinator === null) return
    const { now, wall } = this.#host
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
