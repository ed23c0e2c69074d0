import type { MemberId } from '../../core/model/entry.ts'
import type { RangeDigest, ScrubMessage, SelfCheck } from '../../wire/scrub-messages.ts'
import type { ScrubHost } from './host.ts'
import type { ScrubJobs } from './jobs.ts'

type Request = Extract<ScrubMessage, { type: 'compare' | 'check' }>

/** The limit of concurrent requests per peer, which normally has one comparison and a few checks. */
const OPEN_REQUESTS_MAX = 8

export interface Services {
  digest (request: Request & { type: 'compare' }): Promise<RangeDigest | null>
  check (repairFrom: Uint8Array | null): Promise<SelfCheck | null>
}

/** Answers the requests of other members' scrubbers. */
export class Responder {
  /** When a member last asked for a digest. */
  askedAt = -Infinity
  readonly #host: ScrubHost
  readonly #jobs: ScrubJobs
  readonly #services: Services
  readonly #open = new Map<MemberId, number>()

  constructor (host: ScrubHost, jobs: ScrubJobs, services: Services) {
    this.#host = host
    this.#jobs = jobs
    this.#services = services
  }

  /** Answers a request. Declines it unless `isMember`: both nodes are members that compare data. */
  onRequest (peer: MemberId, request: Request, isMember: boolean): void {
    const { id } = request
    const open = this.#open.get(peer) ?? 0
    let answer: ScrubMessage =
      request.type === 'compare' ? { type: 'compared', id, digest: null } : { type: 'checked', id, result: null }
    if (!isMember || open >= OPEN_REQUESTS_MAX) return this.#host.send(peer, answer)
    if (request.type === 'compare') this.askedAt = this.#host.env.now()
    this.#open.set(peer, open + 1)
    void this.#jobs.background(async () => {
      try {
        answer = request.type === 'compare'
          ? { type: 'compared', id, digest: await this.#services.digest(request) }
          : { type: 'checked', id, result: await this.#services.check(request.repairFrom) }
      } finally {
        const left = (this.#open.get(peer) as number) - 1
        if (left === 0) this.#open.delete(peer)
        else this.#open.set(peer, left)
        this.#host.send(peer, answer)
      }
    })
  }
}
