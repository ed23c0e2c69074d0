/**
 * The real folder courier of 2 to 30 sites on a model of a synchroniser. Each run checks the four guarantees of
 * `spec/exchange-folder.md`.
 */
import { brotliDecompressSync } from 'node:zlib'
import test from 'tape'
import type { DeltaTransport, Direction, Link } from '../../lib/add-ons/exchange/delta-transport.ts'
import type { HeadFile } from '../../lib/add-ons/exchange/folder/files.ts'
import { decodeHead, fileNameOf, parseName } from '../../lib/add-ons/exchange/folder/files.ts'
import { folderTransport } from '../../lib/add-ons/exchange/folder/index.ts'
import type { Vector } from '../../lib/add-ons/exchange/model/vector.ts'
import { covers, EMPTY, union } from '../../lib/add-ons/exchange/model/vector.ts'
import type { Random } from '../../lib/tools/sim/index.ts'
import { SimProcess } from '../../lib/tools/sim/process.ts'
import { World } from '../../lib/tools/sim/world.ts'
import { chosenSeeds, hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { ModelReplica, ModelStore, VERSION_BYTES } from './harness/model-replica.ts'
import type { Copy, Outage } from './harness/synchroniser.ts'
import { Synchroniser } from './harness/synchroniser.ts'

const [SECOND, HOUR, DAY] = [1000, 3_600_000, 86_400_000]
/** The sites write at most this many times the bytes of their changes, */
const AMPLIFICATION_MAX = 4
/** and this many copies of the data for each lost or damaged file, and for each restart. */
const COPIES_PER_FAULT = 3
/** A shared directory, and synchronisers that take up to seconds, an hour, and days. */
const TIMINGS = [
  { delayMsMax: 0, intervalMs: 30 * SECOND },
  { delayMsMax: 20 * SECOND, intervalMs: SECOND },
  { delayMsMax: HOUR, intervalMs: 30 * SECOND },
  { delayMsMax: 3 * DAY, intervalMs: HOUR / 2 }
] as const
const OUTAGES: readonly Outage[] = ['EIO', 'EIO', 'unmounted', 'empty', 'hang']
/** Damaged head files that no single delta replaces; a mount point that becomes empty during `flush()`; a torn file that nobody needs. */
const FAILED_SEEDS = [23, 27, 47, 242531829]

const seen = { deletions: 0, markers: 0, flushes: 0, outages: 0, faults: 0, restarts: 0, 'large deltas': 0, 'spooled deltas': 0 }

class Site {
  readonly store = new ModelStore()
  /** The files that it has read whole, or written. */
  readonly read = new Set<string>()
  /** The deltas of which it has written the data. */
  readonly written = new Set<string>()
  readonly name: string
  readonly direction: Direction
  readonly copy: Copy
  hasChanges = false
  flushes = 0
  process!: SimProcess
  replica!: ModelReplica
  courier!: DeltaTransport

  constructor (name: string, direction: Direction, copy: Copy) {
    this.name = name
    this.direction = direction
    this.copy = copy
  }

  get link (): Link { return this.courier.links[0] as Link }
}

class Run {
  readonly violations: string[] = []
  readonly #world: World
  readonly #random: Random
  readonly #synchroniser: Synchroniser
  readonly #sites: Site[]
  readonly #timing: typeof TIMINGS[number]
  /** Files are lost and damaged, and sites restart. Delays and outages are part of every run. */
  readonly #isRough: boolean
  readonly #seed: number
  readonly #heads = new Map<string, HeadFile>()
  readonly #counts = { changed: 0, written: 0, files: 0, deletions: 0, faults: 0, restarts: 0 }

  constructor (seed: number) {
    this.#seed = seed
    this.#world = new World(seed)
    const random = this.#random = this.#world.random.fork()
    this.#timing = TIMINGS[seed % TIMINGS.length] as typeof TIMINGS[number]
    this.#isRough = Math.floor(seed / TIMINGS.length) % 2 === 1
    this.#synchroniser = new Synchroniser(this.#world, this.#timing.delayMsMax)
    this.#sites = Array.from({ length: seed % 5 === 1 ? 30 : 2 + random.below(7) }, (_, i) => {
      const direction = random.pick<Direction>(i === 0 ? ['both', 'push'] : ['both', 'both', 'push', 'pull'])
      return new Site(`s${i}`, i === 1 && direction === 'push' ? 'pull' : direction, this.#synchroniser.addCopy())
    })
  }

  async run (): Promise<string> {
    for (const site of this.#sites) this.#start(site)
    await this.#write()
    await this.#settle()
    const { changed, written, faults, restarts, files, deletions } = this.#counts
    const state = Math.max(...this.#sites.map(({ store }) => store.bytes))
    if (written > AMPLIFICATION_MAX * changed + COPIES_PER_FAULT * (faults + restarts) * state) {
      this.#violate(1, `${written} bytes were written for ${changed}, ${faults} faults and ${restarts} restarts`)
    }
    await this.#checkHealed()
    await this.#checkQuiet()
    for (const { store } of this.#sites) seen['spooled deltas'] += store.spool.uses
    const what = `${this.#sites.length} sites, delays up to ${this.#timing.delayMsMax / SECOND} s, ${faults} faults`
    return `${what}: ${(written / changed).toFixed(1)} times the changes, ${files} files, ${deletions} deleted`
  }

  #start (site: Site): void {
    const env = site.process = new SimProcess(this.#world, site.name, 1)
    const replica = site.replica = new ModelReplica(site.name, site.store, env)
    const folder = this.#synchroniser.mount(site.copy, env, {
      onRead: (name, isWhole) => { if (isWhole) site.read.add(name) },
      onCreate: (name, bytes) => { this.#onCreate(site, name, bytes) },
      onDelete: name => { this.#checkDeletion(site, name) }
    })
    const onError = (error: Error & { code?: string }): void => {
      if (!/^(E[A-Z]+|LEVEL_EXCHANGE_DAMAGED)$/.test(error.code ?? '')) this.#violate(4, String(error.stack))
    }
    const { intervalMs } = this.#timing
    site.courier = folderTransport({ replica, records: site.store.spool, direction: site.direction, onError }, { folder, intervalMs })
  }

  /** Some sites write for a while: many small values, or large ones that overwrite each other. */
  async #write (): Promise<void> {
    const random = this.#random
    const senders = this.#sites.filter(({ direction }) => direction !== 'pull')
    const writers = senders.slice(0, this.#seed % 7 === 0 ? 1 : Math.ceil(senders.length * 2 / 3))
    // Compactions are due after 200 small deltas, or fewer large ones. Many sites with many deltas take long.
    const isSmall = this.#seed % 3 === 2
    const [keys, bytes, batch, turns] = isSmall ? [1000, 100, 1, 400] : [Math.ceil(8 / writers.length), 7000, 2, 260]
    for (let turn = 0; turn < turns; turn++) {
      const writer = random.pick(writers)
      const { name, replica, store } = writer
      writer.hasChanges = true
      for (let left = 1 + random.below(batch); left > 0; left--) {
        replica.write(`${name}/${random.below(keys)}`, bytes)
        this.#counts.changed += bytes + VERSION_BYTES
      }
      // The header of a delta.
      this.#counts.changed += 100 + 20 * store.vector.size
      const site = random.pick(this.#sites)
      if (random.chance(0.05)) this.#flush(site, 20)
      if (random.chance(0.015)) this.#interrupt(site)
      if (this.#isRough && random.chance(0.015)) this.#damage(site)
      if (this.#isRough && random.chance(0.005)) this.#restart(site)
      await this.#pass(1.1)
    }
    if (this.#isRough) this.#damage(random.pick(this.#sites))
  }

  #interrupt (site: Site): void {
    if (site.copy.outage !== null) return
    const outage = site.copy.outage = this.#random.pick(OUTAGES)
    const hasFiles = site.copy.files.size > 0 && site.link.vector !== null && site.link.vector.size > 0
    const { process } = site
    seen.outages++
    this.#world.schedule(8 * this.#timing.intervalMs, 'flush', () => { void this.#flush(site, 20) })
    this.#world.schedule((40 + this.#random.below(160)) * this.#timing.intervalMs, 'outage ends', () => {
      const isNoticeable = process.alive && (outage === 'empty' ? hasFiles : outage !== 'EIO')
      if (isNoticeable && site.link.error === null) this.#violate(4, `${site.name} has no error: ${outage}`)
      site.copy.outage = null
    })
  }

  /** Loses or damages a file everywhere, or damages it in one copy. */
  #damage ({ copy }: Site): void {
    const random = this.#random
    const names = [...copy.files.keys()].filter(name => parseName(name)?.part !== 'damaged')
    if (names.length === 0) return
    const name = random.pick(names)
    const torn = (copy.files.get(name) as Uint8Array).subarray(0, -1)
    const fate = random.pick(['lost', 'torn', this.#timing.delayMsMax === 0 ? 'torn' : 'torn here'])
    if (fate === 'torn here') copy.files.set(name, torn)
    else this.#synchroniser.change(copy, name, fate === 'lost' ? null : torn)
    this.#counts.faults++
    seen.faults++
  }

  #restart (site: Site): void {
    site.process.kill()
    this.#start(site)
    this.#counts.restarts++
    seen.restarts++
  }

  /** Calls `flush()`, and checks what it claims if it resolves within so many intervals. */
  #flush (site: Site, intervals: number): Promise<boolean> {
    const { copy, store, direction } = site
    const [{ vector }, before] = [store, this.#headsIn(copy)]
    const isAway = copy.outage === 'empty'
    const timeout = new AbortController()
    this.#world.schedule(intervals * this.#timing.intervalMs, 'flush times out', () => { timeout.abort() })
    site.flushes++
    return site.courier.flush(vector, timeout.signal).then(() => {
      seen.flushes++
      const missed = before.find(({ header }) =>
        copy.files.has(fileNameOf(header.id, 'head')) && !covers(store.vector, header.vector))
      if (direction !== 'push' && missed !== undefined && !isAway) {
        this.#violate(4, `flush() has resolved at ${site.name}, which lacks ${missed.header.id}`)
      }
      if (direction !== 'pull' && !covers(this.#reachOf(copy), vector)) {
        this.#violate(4, `flush() has resolved at ${site.name}, whose folder lacks its writes`)
      }
      return true
    }, (error: Error) => {
      if (!timeout.signal.aborted) this.#violate(4, String(error.stack))
      return false
    }).finally(() => { site.flushes-- })
  }

  #onCreate (site: Site, name: string, bytes: Uint8Array): void {
    const { id, part } = parseName(name) as NonNullable<ReturnType<typeof parseName>>
    const content = brotliDecompressSync(bytes.subarray(5, -32))
    this.#counts.files++
    this.#counts.written += content.length
    site.read.add(name)
    if (part === 'head') this.#heads.set(id, decodeHead(content))
    if (part === 1) seen['large deltas']++
    // A site that has spooled is an application that is open only briefly.
    if (part === 1 && this.#isRough && this.#random.chance(site.store.spool.uses > 0 ? 0.3 : 0.05)) {
      this.#world.schedule(1, 'crash in an upload', () => { this.#restart(site) })
    }
    const isFirst = part === 0 || (part === 'head' && !site.written.has(id))
    if (isFirst && !this.#isRough && !site.hasChanges && site.flushes === 0) {
      this.#violate(1, `${site.name} writes ${name}, although it has no changes and no file is lost`)
    }
    if (part !== 'damaged') site.written.add(id)
    else seen.markers++
    if (part !== 'damaged' && site.direction === 'pull') this.#violate(1, `${site.name} only pulls, and writes ${name}`)
    // A copy that stalls for an hour cannot be told from a file that was cut short.
    if (part === 'damaged' && !this.#isRough && this.#timing.delayMsMax < HOUR) {
      this.#violate(1, `${site.name} takes ${id} for damaged`)
    }
  }

  #checkDeletion (site: Site, name: string): void {
    const { id, part } = parseName(name) as NonNullable<ReturnType<typeof parseName>>
    const old = site.read.has(fileNameOf(id, 'head')) ? this.#heads.get(id) : undefined
    const isWhole = (name: string): boolean => site.copy.files.get(name) === this.#synchroniser.originals.get(name)
    seen.deletions++
    this.#counts.deletions++
    if (part === 'damaged' || (site.written.has(id) && !isWhole(fileNameOf(id, 'head')))) return
    if (site.written.has(id) && old === undefined) return
    const isReplaced = old !== undefined && [...this.#heads.values()].some(next =>
      next !== old && covers(old.header.since, next.header.since) && covers(next.header.vector, old.header.vector) &&
      filesOf(next).every(name => site.read.has(name)))
    if (!isReplaced) this.#violate(2, `${site.name} deletes ${name}, and has not read both it and its replacement`)
  }

  /** Runs until the synchroniser has nothing to do, and no site has written for longer than it waits to repair. */
  async #settle (): Promise<void> {
    for (let turn = 0, files = -1; turn < 40; turn++) {
      if (files === this.#counts.files && this.#synchroniser.inTransit === 0) break
      files = this.#counts.files
      await this.#pass(this.#isHealed() ? 100 : 400)
    }
    for (let turn = 0; turn < 4 && !this.#isHealed(); turn++) await this.#pass(400)
  }

  async #checkHealed (): Promise<void> {
    // A site that has restarted does not know that a missing file was its own, and waits like any other.
    // A site also waits for days before it repairs another's file whose data all sites have.
    const mayWait = this.#counts.restarts > 0 || (this.#counts.faults > 0 && this.#haveAllData())
    if (mayWait) for (let day = 0; day < 40 && !this.#isHealed(); day++) await this.#sleep(DAY)
    if (!this.#isHealed()) return this.#violate(3, `not all sites have all data: ${this.#describe()}`)
    const [first] = this.#sites as [Site]
    // The new site is the only one that needs these files, and it can only ask for them.
    for (const { header } of this.#isRough ? this.#headsIn(first.copy) : []) {
      const name = fileNameOf(header.id, 'head')
      if (header.since.size === 0) first.copy.files.set(name, (first.copy.files.get(name) as Uint8Array).subarray(1))
    }
    const newcomer = new Site('new', 'pull', first.copy)
    this.#sites.push(newcomer)
    first.copy.outage = 'EIO'
    this.#start(newcomer)
    void this.#flush(newcomer, 5)
    await this.#pass(5)
    first.copy.outage = null
    await this.#settle()
    for (let day = 0; day < 40 && !this.#isHealed() && this.#isRough; day++) await this.#sleep(DAY)
    if (!this.#isHealed()) this.#violate(3, `a new site does not get all data: ${this.#describe()}`)
  }

  async #checkQuiet (): Promise<void> {
    // Damage that no site has needed to read is found and repaired meanwhile.
    if (this.#isRough) for (let day = 0; day < 3; day++) await this.#sleep(4 * DAY).then(() => this.#settle())
    const flushes = Promise.all(this.#sites.map(site => this.#flush(site, 30)))
    await this.#world.run(() => false, this.#world.now + 31 * this.#timing.intervalMs)
    for (const [i, hasResolved] of (await flushes).entries()) {
      const { name, link } = this.#sites[i] as Site
      if (!hasResolved || link.error !== null) this.#violate(4, `${name} is not well at rest: ${link.error?.message}`)
    }
    await this.#settle()
    const { files } = this.#counts
    await this.#pass(100)
    await this.#sleep(10 * DAY)
    if (this.#counts.files > files) this.#violate(1, `${this.#counts.files - files} files are written at rest`)
  }

  #isHealed (): boolean {
    return this.#haveAllData() && this.#sites.every(({ link }) => link.error === null)
  }

  #haveAllData (): boolean {
    const all = this.#sites.reduce((vector, { store }) => union(vector, store.vector), EMPTY)
    return this.#sites.every(({ direction, store }) => direction === 'push' || covers(store.vector, all))
  }

  #describe (): string {
    return this.#sites.map(({ name, direction, store, link }) =>
      `${name} (${direction}) has ${store.versions.size} keys: ${link.error?.message ?? 'no error'}`).join('; ')
  }

  #headsIn ({ files }: Copy): HeadFile[] {
    return [...this.#heads.values()].filter(({ header }) => files.has(fileNameOf(header.id, 'head')))
  }

  /** By the definition: an empty site applies whatever it can, until nothing changes. */
  #reachOf (copy: Copy): Vector {
    const listed = this.#headsIn(copy).filter(head => filesOf(head).every(name => copy.files.has(name)))
    for (let reach = EMPTY, before: Vector | null = null; ;) {
      if (reach === before) return reach
      before = reach
      for (const { header } of listed) if (covers(reach, header.since)) reach = union(reach, header.vector)
    }
  }

  async #pass (intervals: number): Promise<void> {
    if (this.violations.length > 0) return
    await this.#world.run(() => this.violations.length > 0, this.#world.now + intervals * this.#timing.intervalMs)
  }

  /** Lets a long time go by cheaply: the sites stand still, and then run for a while. */
  async #sleep (ms: number): Promise<void> {
    for (const { process } of this.#sites) process.pause()
    await this.#world.run(() => false, this.#world.now + ms)
    for (const { process } of this.#sites) process.resume()
    await this.#pass(40)
  }

  #violate (guarantee: number, what: string): void {
    this.violations.push(`guarantee ${guarantee}, after ${Math.round(this.#world.now / SECOND)} s: ${what}`)
  }
}

function filesOf ({ header: { id }, body }: HeadFile): string[] {
  const pieces = body instanceof Uint8Array ? 0 : body.pieces
  return [fileNameOf(id, 'head'), ...Array.from({ length: pieces }, (_, number) => fileNameOf(id, number))]
}

test('sites on a synchronised folder go quiet, delete nothing unread, heal, and tell the truth', {
  timeout: 3_600_000
}, async t => {
  const seeds = searchSeeds(16, 3)
  for (const seed of chosenSeeds ?? [...seeds, ...FAILED_SEEDS]) {
    const run = new Run(seed)
    const summary = await run.run()
    t.equal(run.violations[0], undefined, `seed ${seed}: ${summary}`)
  }
  if (hasDefaultSeeds && seeds.length >= 16) for (const [what, count] of Object.entries(seen)) t.ok(count > 0, `${what}: ${count}`)
})
