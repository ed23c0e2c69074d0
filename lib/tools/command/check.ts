import type { ReplicaDigest } from '../../../index.ts'
import type { Status } from '../../add-ons/monitor/index.ts'
import type { RequestTls } from '../../add-ons/monitor/ask.ts'
import { withoutLogin } from '../../add-ons/monitor/ask.ts'
import { askMonitor, monitorAt, requestTlsOf } from './ask-monitor.ts'
import { command, UsageError } from './command.ts'
import { printableInLine } from './printable.ts'
import { tlsOf, tlsOptions } from './tls.ts'
import { formatTable } from './text-table.ts'

type Digest = ReplicaDigest & { id: string, name: string }

/** Under writes, finding all nodes at one position may take many attempts. */
const ATTEMPTS = 50
/** The timeout is long, because each node reads all its data to compute the digest. */
const DIGEST_TIMEOUT_MS = 3_600_000

export const check = command({
  summary: 'Checks whether all nodes hold the same data. Each node reads all of its data.',
  words: 'URL…',
  options: tlsOptions,
  examples: [
    ['check http://db1:9000 http://db2:9000 http://db3:9000', 'these nodes'],
    ['check http://db1:9000', 'this node, and the others that its monitor knows']
  ],
  async run (words, options, output) {
    const source = tlsOf(options)
    const [first, ...more] = words.map(word => monitorAt(word, source)) as [URL, ...URL[]]
    const tls = requestTlsOf(source, [first, ...more])
    const urls = more.length > 0 ? [first, ...more] : await membersAt(first, tls)
    // Detect dead nodes quickly, before the others read all their data.
    await Promise.all(urls.map(async url => await askMonitor(url, 'status.json', [], tls)))
    for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
      output.progress('reading', (attempt - 1) / ATTEMPTS)
      const digests = await Promise.all(
        urls.map(url => askMonitor<Digest>(url, 'digest.json', ['id', 'position', 'data'], tls, DIGEST_TIMEOUT_MS))
      )
      if (new Set(digests.map(({ id }) => id)).size < digests.length) {
        throw new UsageError('Two of these URLs lead to the same node: name each node once')
      }
      if (new Set(digests.map(({ position }) => position)).size > 1) continue
      const isSame = new Set(digests.map(({ data, table }) => `${data} ${table}`)).size === 1
      const rows = digests.map(({ name, position, entries, data }, i) => [
        name || withoutLogin(urls[i] as URL).href,
        position,
        entries,
        data.slice(0, 16)
      ])
      const table = formatTable(['node', 'position', 'entries', 'data'], rows, output.columns)
      await output.print(
        { same: isSame, nodes: digests },
        `${table}\n\n${isSame ? `All ${digests.length} nodes hold the same data` : 'The nodes hold different data'}`
      )
      return isSame
    }
    throw new Error('The write rate is too high to compare the nodes at one position: try again later, or use scrub')
  }
})

/** Asks one monitor for all members' monitor URLs. */
async function membersAt (url: URL, tls: RequestTls): Promise<URL[]> {
  const { id, nodes } = await askMonitor<Status>(url, 'status.json', ['id', 'nodes'], tls)
  const members = nodes.filter(({ role }) => role === 'member')
  // A monitor may not know its own URL.
  const others = members.filter(member => member.id !== id)
  if (members.length === 0) {
    throw new Error(`The node of ${withoutLogin(url).href} is in no cluster now: 'quorum-level status' says why`)
  }
  if (others.length === 0) {
    throw new Error(`The cluster of ${withoutLogin(url).href} has no two nodes with data that could be compared`)
  }
  const silent = others.filter(({ url }) => url === '').map(({ name }) => printableInLine(name))
  if (silent.length === others.length) {
    throw new UsageError(
      `The monitor at ${withoutLogin(url).href} does not know the others: name them all, ` +
        "or give it the option 'others'"
    )
  }
  if (silent.length > 0) {
    throw new Error(`No monitor of ${silent.join(', ')} answers: to compare the others, name their monitors`)
  }
  return members.map(member => member.id === id ? url : withLoginOf(url, new URL(member.url)))
}

/**
 * Reuses the given login, since monitors reveal none and most clusters share one. An HTTPS login is never sent over
 * HTTP.
 */
function withLoginOf ({ protocol, username, password }: URL, url: URL): URL {
  return protocol === 'https:' && url.protocol !== 'https:' ? url : Object.assign(url, { username, password })
}
