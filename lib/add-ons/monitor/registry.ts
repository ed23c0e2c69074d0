/** Serves the metrics of any number of databases through the registry of an application. */
import { locationOf } from './disk.ts'
import type { Metric, Reading, Source } from './metrics.ts'
import { metricsOf, read, samplesOf } from './metrics.ts'

/** The required subset of a prom-client or `@prometheus-io/client` registry. */
export interface Registry {
  readonly contentType: string
  registerMetric (metric: any): void
  metrics (): Promise<string>
  getSingleMetric? (name: string): unknown
}

/** A source, and the label that it has in one registry. */
interface Entry {
  readonly source: Source
  readonly database: string
}

const collectors = new WeakMap<Registry, Collector>()

export function register (registry: Registry, source: Source): void {
  const known = collectors.get(registry)
  const collector = known?.isRegistered === true ? known : new Collector(registry)
  collectors.set(registry, collector)
  collector.add(source)
}

/** A registry takes each name once, so one set of metrics reads all databases. */
class Collector {
  readonly #registry: Registry
  readonly #registered = new Map<string, object>()
  #entries: Entry[] = []
  /** Sources that were closed when another took their label. Their database may reopen. */
  readonly #displaced = new WeakSet<Source>()
  #readings: Promise<Reading[]> | null = null

  constructor (registry: Registry) {
    this.#registry = registry
  }

  /** False once the application has cleared its registry. */
  get isRegistered (): boolean {
    const registry = this.#registry
    return registry.getSingleMetric === undefined ||
      [...this.#registered].some(([name, metric]) => registry.getSingleMetric?.(name) === metric)
  }

  add (source: Source): void {
    if (this.#isTaken(source)) {
      throw new TypeError(`The option 'database' must be unique in a registry: '${source.database}' is in use`)
    }
    for (const metric of metricsOf(source)) this.#register(metric)
    this.#assignLabel(source)
    source.replicator.on('ready', () => {
      if (this.#displaced.has(source) && !this.#isTaken(source)) this.#assignLabel(source)
    })
  }

  #isTaken (source: Source): boolean {
    return this.#entries.some(({ source: other, database }) => {
      return database !== '' && database === source.database && !isSameStore(other, source) && !hasEnded(other)
    })
  }

  /** Lets a source continue its predecessor's series: one with the same name or store, or a closed one. */
  #assignLabel (source: Source): void {
    const isNamed = source.database !== ''
    const rivals = this.#entries.filter(entry => {
      return isNamed ? entry.database === source.database : entry.source.database === ''
    })
    const before =
      rivals.find(entry => isSameStore(entry.source, source)) ?? rivals.find(entry => hasEnded(entry.source))
    const database = before?.database ?? (isNamed ? source.database : this.#freeLabel())
    const isSecondMonitor = before?.source.replicator === source.replicator
    if (before !== undefined && !isSecondMonitor) this.#displaced.add(before.source)
    this.#displaced.delete(source)
    // Of two monitors of one replicator, only one may have been given its archive.
    if (isSecondMonitor && source.archive === null) return
    this.#entries = [...this.#entries.filter(entry => entry !== before), { source, database }]
  }

  /** The first database without a name has no label; the others are numbered. */
  #freeLabel (): string {
    const taken = new Set(this.#entries.map(({ database }) => database))
    if (!taken.has('')) return ''
    let number = 2
    while (taken.has(String(number))) number++
    return String(number)
  }

  /** Registers a minimal metric object, because the metric classes of prom-client keep their own counts. */
  #register (metric: Metric): void {
    if (this.#registered.has(metric.name)) return
    const { name, help, type } = metric
    const registered = {
      name,
      help,
      type,
      aggregator: 'first',
      get: async () => {
        const samples = (await this.#read()).flatMap(reading => samplesOf(metric, reading))
        const values = samples.map(({ suffix, ...sample }) => {
          return suffix === undefined ? sample : { metricName: name + suffix, ...sample }
        })
        // For OpenMetrics, a registry changes the names of counters.
        return { name: registered.name, help, type, aggregator: 'first', values }
      },
      reset: () => {}
    }
    this.#registry.registerMetric(registered)
    this.#registered.set(name, registered)
  }

  /** A registry collects all metrics concurrently, so they share one reading. */
  #read (): Promise<Reading[]> {
    this.#readings ??= Promise.all(this.#entries.map(({ source, database }) => read({ ...source, database })))
      .finally(() => { this.#readings = null })
    return this.#readings
  }
}

function hasEnded ({ replicator }: Source): boolean {
  return replicator.stats().status === 'closed'
}

function isSameStore ({ replicator: { db: a } }: Source, { replicator: { db: b } }: Source): boolean {
  const prefixOf = (db: { prefix?: unknown }): unknown => db.prefix
  return a === b || (locationOf(a) !== null && locationOf(a) === locationOf(b) && prefixOf(a) === prefixOf(b))
}
