import type { ExchangeStats, Latency, PeerStats, ReplicatorStats } from '../../index.ts'
import { lastContactOf } from './exchanges.ts'
import type { Archive, Watched } from './self.ts'
import { statsOf } from './self.ts'

/** What is used of a registry of prom-client. */
export interface Registry {
  readonly contentType: string
  registerMetric (metric: any): void
  metrics (): Promise<string>
}

type Labels = Readonly<Record<string, string | number>>
type Value = readonly [labels: Labels, value: number]

const statuses = ['opening', 'notready', 'ready', 'failed', 'closed']
const exchangeStatuses = ['starting', 'running', 'held', 'stopped']

/**
 * Has a registry of prom-client tell what the replicator has counted, each time when it is asked. The classes of that
 * package count by themselves, so these are metrics of their own, as far as a registry uses them.
 */
export function registerMetrics (replicator: Watched, archive: Archive | null, registry: Registry): void {
  // A registry asks all its metrics in one turn. With thousands of links, stats() is too slow to call for each.
  let scraped: ReplicatorStats | null = null
  const currentStats = (): ReplicatorStats => {
    if (scraped === null) queueMicrotask(() => { scraped = null })
    return (scraped ??= statsOf(replicator))
  }
  const add = (type: string, name: string, help: string, read: () => object[]): void => {
    const metric = {
      name: `quorum_level_${name}`,
      help,
      type,
      // A registry may have changed the name by then.
      get: async () => ({ name: metric.name, help, type, aggregator: 'first', values: read() }),
      reset: () => {}
    }
    registry.registerMetric(metric)
  }
  const addValues =
    (type: string) =>
      (name: string, help: string, read: (stats: ReplicatorStats) => number | readonly Value[]): void => {
        add(type, name, help, () => {
          const values = read(currentStats())
          return (typeof values === 'number' ? [[{}, values] as const] : values).map(([labels, value]) => ({
            labels,
            value
          }))
        })
      }
  const [gauge, counter] = [addValues('gauge'), addValues('counter')]
  const histogram = (name: string, help: string, read: (latency: ReplicatorStats['latency']) => Latency): void => {
    add('histogram', name, help, () => bucketsOf(`quorum_level_${name}`, read(currentStats().latency)))
  }

  gauge('info', 'The node; always 1.', ({ id, name, role, version, cluster }) => [
    [{ id, name, role, version, cluster }, 1]
  ])
  gauge('status', 'The status of the node: 1 for the one that it has.', stats =>
    statuses.map(status => [{ status }, Number(status === stats.status)])
  )
  gauge('readable', 'Whether consistent reads are answered here.', ({ readable }) => Number(readable))
  gauge('coordinator', 'Whether the node coordinates the cluster.', ({ isCoordinator }) => Number(isCoordinator))
  gauge(
    'members',
    'Members that hold the data, as this node knows it.',
    ({ members, witnesses }) => members.length - witnesses.length
  )
  gauge('live_members', 'Members that hold every write.', ({ live }) => live.length)
  gauge(
    'observers',
    'Observers that are connected with this node.',
    ({ peers }) => peers.filter(({ observer }) => observer).length
  )
  gauge('epoch', 'The number of the view that is installed here.', ({ epoch }) => epoch)
  gauge(
    'write_pause_seconds',
    'For how long writes have waited on a node that is still ready, as during a failover.',
    ({ pause }) => (pause?.ms ?? 0) / 1000
  )
  gauge('catching_up', 'Whether the node is getting what it lacks.', ({ sync }) => Number(sync !== null))
  gauge('log_position', 'Positions of the log.', ({ logStart, end, durable, committed, applied }) => {
    // Until the log has been read. A 0 would look as if everything was written anew afterwards.
    if (logStart === 0) return []
    return Object.entries({ start: logStart, end, durable, committed, applied }).map(([at, position]) => [
      { at },
      position
    ])
  })
  gauge('log_bytes', 'About how much the log takes.', ({ logBytes }) => logBytes)
  gauge(
    'disk_busy_seconds',
    'How long the oldest step that is being stored has taken so far.',
    ({ disk }) => disk.busyMs / 1000
  )
  gauge(
    'waiting_writes',
    'Writes called here that are not settled.',
    ({ pendingWrites, queuedWrites }) => pendingWrites + queuedWrites
  )
  gauge('waiting_writes_bytes', 'The bytes of these writes.', ({ waitingBytes }) => waitingBytes)
  gauge('waiting_reads', 'Reads called here that wait.', ({ waitingReads }) => waitingReads)
  gauge(
    'time_ahead_seconds',
    'How far the time of the log is ahead of the clocks.',
    ({ timeAheadMs }) => timeAheadMs / 1000
  )

  counter('rejected_writes_total', 'Writes called here that were rejected.', ({ rejectedWrites }) =>
    Object.entries(rejectedWrites).map(([code, count]) => [{ code }, count])
  )
  counter(
    'unknown_writes_total',
    'Those of them of which the outcome is unknown.',
    ({ unknownWrites }) => unknownWrites
  )
  histogram('write_duration_seconds', 'How long committed writes took that were called here.', ({ write }) => write)
  histogram('append_duration_seconds', 'How long it took to append to the log, durably.', ({ append }) => append)
  histogram('apply_duration_seconds', 'How long it took to apply writes to the data.', ({ apply }) => apply)

  const members = (read: (peer: PeerStats) => number) => ({ members, peers }: ReplicatorStats): Value[] => {
    return peers.filter(({ id }) => members.includes(id)).map(peer => [{ peer: peer.id, name: peer.name }, read(peer)])
  }
  gauge('peer_live', 'Whether this member holds every write.', members(({ live }) => Number(live)))
  gauge(
    'peer_connected',
    'Whether this member is connected with this node.',
    members(({ connected }) => Number(connected))
  )
  gauge(
    'peer_applied_position',
    'What this member holds of the log, as far as this node knows.',
    members(({ applied }) => applied)
  )
  counter(
    'peer_received_bytes_total',
    'What came from this member over the present connection.',
    members(({ bytesIn }) => bytesIn)
  )
  counter(
    'peer_sent_bytes_total',
    'What went to this member over the present connection.',
    members(({ bytesOut }) => bytesOut)
  )

  // No label names a link: other sites choose their names, and there may be thousands.
  const exchanges = (read: (exchange: ExchangeStats) => number | readonly Value[]) => (stats: ReplicatorStats) =>
    stats.exchanges.flatMap(exchange => {
      const values = read(exchange)
      return (typeof values === 'number' ? [[{}, values] as const] : values)
        .map(([labels, value]): Value => [{ exchange: exchange.name, ...labels }, value])
    })
  gauge(
    'exchange_status',
    'The status of the exchange: 1 for the one that it has.',
    exchanges(exchange => exchangeStatuses.map(status => [{ status }, Number(status === exchange.status)]))
  )
  gauge(
    'exchange_failing',
    'Whether the exchange, or one of its links, has an error here.',
    exchanges(({ error }) => Number(error !== null))
  )
  gauge(
    'exchange_lag_seconds',
    'How long the oldest write has waited that one of its links lacks.',
    exchanges(({ lagMs }) => lagMs / 1000)
  )
  gauge('exchange_last_contact_timestamp_seconds', 'The latest contact with any of its links.', exchanges(exchange => {
    const at = lastContactOf(exchange)
    return at === null ? [] : at / 1000
  }))
  gauge('exchange_links', 'Its folder, its peers and its inbound connections.', exchanges(({ links }) => {
    const up = links.filter(({ connected }) => connected).length
    return [[{ state: 'connected' }, up], [{ state: 'disconnected' }, links.length - up]]
  }))
  gauge('exchange_keys', 'Keys of the exchange that have a value.', exchanges(({ keys }) => keys))
  gauge('exchange_conflicts', 'Keys that several sites wrote concurrently.', exchanges(({ conflicts }) => conflicts))
  gauge('exchange_tombstones', 'Deleted keys that are remembered.', exchanges(({ tombstones }) => tombstones))
  counter('exchange_errors_total', 'Errors that the exchange has reported here.', exchanges(({ errors }) => errors))

  if (archive === null) return
  gauge('archive_running', 'Whether this node writes the archive.', () => Number(archive.stats().running))
  gauge('archive_failing', 'Whether the archive has an error here.', () => Number(archive.stats().error !== null))
  gauge(
    'archive_behind_seconds',
    'How old the oldest write is that the archive lacks.',
    () => archive.stats().behindMs / 1000
  )
  gauge('archive_behind_entries', 'How many entries of the log the archive lacks.', () => archive.stats().behindEntries)
}

function bucketsOf (name: string, { count, sumMs, atMost }: Latency): object[] {
  const buckets = [...atMost.map(([ms, many]) => [ms / 1000, many] as const), ['+Inf', count] as const]
  return [
    ...buckets.map(([le, value]) => ({ metricName: `${name}_bucket`, labels: { le }, value })),
    { metricName: `${name}_sum`, labels: {}, value: sumMs / 1000 },
    { metricName: `${name}_count`, labels: {}, value: count }
  ]
}
