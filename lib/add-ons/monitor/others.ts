/** The other monitors: which addresses are asked, and what it means if one does not answer. */
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import type { PeerStats, ReplicatorStats } from '../../replicator/stats.ts'
import type { RequestTls } from './ask.ts'
import { fetchFromMonitor, describeInvalidUrl, NoAnswerError, readUrl, withoutLogin } from './ask.ts'
import type { Remark } from './health.ts'
import { advisory } from './health.ts'
import type { MergedWrites } from './merged-writes.ts'
import { readMergedWrites } from './merged-writes.ts'
import type { Self } from './self.ts'
import { readSelf } from './self.ts'

const REQUEST_TIMEOUT_MS = 1000

/** A placeholder in the option `others`, replaced by each member's host. */
export const EACH_HOST = '{host}'

/** The node whose monitor has answered at an address. */
type Occupant = Pick<PeerStats, 'id' | 'name' | 'address' | 'observer'>

/** Why there is no report from an address. */
interface Failure {
  url: string
  error: string
  /** Whether nothing answered, as opposed to an invalid answer. */
  isSilent?: boolean
  /** The node that answered there last, since this monitor started. */
  last?: Occupant | undefined
}

/** What another monitor has answered, or why there is no answer. */
export type Answer = { url: string, self: Self, mergedWrites?: MergedWrites } | Failure

export function readOthers (others: unknown): URL[] {
  if (!Array.isArray(others)) throw new TypeError("The option 'others' must be an array of URLs")
  return others.map(text => {
    const url = readUrl(text)
    if (url !== null) return url
    throw new TypeError(
      `The option 'others' must have URLs like http://db2:9000, not ${describeInvalidUrl(String(text))}`
    )
  })
}

/**
 * Replaces the host in `pattern`. Null unless `host` is a plain name or IP address, so it cannot change the port or
 * path.
 */
export function withHost (pattern: URL, host: string): URL | null {
  const hostname = host.includes(':') ? `[${host}]` : host
  if (!/^[\p{L}\p{N}_.:-]+$/u.test(host) || !URL.canParse(`http://${hostname}`)) return null
  return Object.assign(new URL(pattern), { hostname })
}

export class OtherMonitors {
  readonly #listed: readonly URL[]
  readonly #tls: RequestTls | undefined
  /** The last node seen at each URL that is still polled. */
  #occupants = new Map<string, Occupant>()

  /** `tls`: the replicator's settings, with which `https:` addresses are verified. */
  constructor (listed: readonly URL[], tls?: RequestTls) {
    this.#listed = listed
    this.#tls = tls
  }

  /** Asks the listed addresses, and those in `found`. */
  async ask ({ members, peers }: ReplicatorStats, found: readonly URL[]): Promise<Answer[]> {
    const hosts = peers.flatMap(({ id, address }) => members.includes(id) ? address?.host ?? [] : [])
    const urls = [...this.#listed, ...found]
      .flatMap(url => url.hostname === EACH_HOST ? hosts.flatMap(host => withHost(url, host) ?? []) : url)
    const distinct = [...new Map(urls.map(url => [url.href, url])).values()]
    const answers = await Promise.all(distinct.map(url => askOne(url, this.#tls)))
    const occupants = new Map<string, Occupant>()
    for (const answer of answers) {
      const before = this.#occupants.get(answer.url)
      if ('error' in answer) answer.last = before
      const now = 'self' in answer ? occupantOf(answer.self, peers, before) : before
      if (now !== undefined) occupants.set(answer.url, now)
    }
    this.#occupants = occupants
    return answers
  }
}

function occupantOf ({ id, role }: Self, peers: readonly PeerStats[], before?: Occupant): Occupant | undefined {
  const peer = peers.find(peer => peer.id === id && peer.connected)
  if (peer !== undefined) return peer
  if (before?.id === id) return before
  return role === 'observer' ? { id, name: '', address: null, observer: true } : undefined
}

async function askOne (address: URL, tls: RequestTls | undefined): Promise<Answer> {
  const url = withoutLogin(address).href
  try {
    const json = await fetchFromMonitor(address, 'node.json', REQUEST_TIMEOUT_MS, tls)
    const self = readSelf(json)
    if (self === null) return { url, error: 'the response is not from a monitor' }
    return { url, self, mergedWrites: readMergedWrites(json) }
  } catch (error) {
    return { url, error: (error as Error).message, isSilent: error instanceof NoAnswerError }
  }
}

/** A node that is not ready may have an outdated list of members, and autopilot may still wait for some. */
export function knowsAllMembers ({ status, members, autopilot }: ReplicatorStats): boolean {
  return status === 'ready' && members.length >= (autopilot?.members ?? 1)
}

/** Whether a known observer, other than a one-off one, is disconnected. Any silent address may belong to it. */
export function lacksObserver (replicator: object, { peers }: ReplicatorStats): boolean {
  const names = peers.filter(({ observer }) => observer).map(({ name }) => name)
  return kernelOf(replicator)?.knownObservers?.expectsOtherThan(names) === true
}

/**
 * An address that does not answer causes a warning, unless there is evidence that the address is neither a member's nor
 * an observer's.
 */
export function remarksOnAnswers (
  answers: readonly Answer[], stats: ReplicatorStats, isObserverGone = false
): Remark[] {
  const answered = new Set(answers.flatMap(answer => 'self' in answer ? answer.self.id : []))
  const unchecked = stats.peers.filter(({ id }) => stats.members.includes(id) && !answered.has(id))
  const isVacant = (answer: Answer): boolean => {
    if ('self' in answer || answer.isSilent !== true || !knowsAllMembers(stats)) return false
    const { last } = answer
    // Observers never formally leave, so a retired one looks like one that is down.
    if (last?.observer ?? isObserverGone) return false
    return unchecked.every(member => last !== undefined && !mayReplace(member, last))
  }
  const vacant = answers.filter(isVacant).map(({ url }) => url)
  const warnings = answers.filter(answer => !isVacant(answer)).flatMap(answer => warningOn(answer, stats) ?? [])
  const names = unchecked.map(({ id, name }) => name || id.slice(0, 8)).join(', ')
  const note = `No member is at ${vacant.join(', ')}${names === '' ? '' : `. No monitor has reported on ${names}`}`
  return vacant.length === 0 ? warnings : [...warnings, { health: 'good', text: note }]
}

/** Whether `member` may be the node `last`, or have taken its place. */
function mayReplace ({ id, name, address }: PeerStats, last: Occupant): boolean {
  if (id === last.id || name === last.name || address === null || last.address === null) return true
  return address.host === last.address.host && address.port === last.address.port
}

function warningOn (answer: Answer, own: ReplicatorStats): Remark | null {
  const warning = (text: string): Remark => ({ health: 'fair', text })
  if ('error' in answer) return warning(`No response from the monitor at ${answer.url}: ${answer.error}`)
  const { id, status, why, cluster = '' } = answer.self
  // If this node could not open its database, the report without an id is its own.
  if (id === '' && status === 'failed' && own.id !== '') return warning(`The node at ${answer.url} has stopped: ${why}`)
  // Each eventual node is a cluster of its own.
  if (cluster === '' || own.cluster === '' || cluster === own.cluster || own.consistency === 'eventual') return null
  return advisory(`The node at ${answer.url} belongs to another cluster, ${cluster.slice(0, 8)}`)
}
