/** Snapshots whose checks, uploads and listings take longer than the log reaches back, under steady writes. */
import { MemoryLevel } from 'memory-level'
import tape from 'tape'
import type { Test } from 'tape'
import type { Archive, Folder } from '../../lib/add-ons/archive/index.ts'
import { archive, restore, verify } from '../../lib/add-ons/archive/index.ts'
import { nameFile, readName } from '../../lib/add-ons/archive/names.ts'
import { FILE_BYTES } from '../../lib/add-ons/archive/spool.ts'
import { ArchiveUploader } from '../../lib/add-ons/archive/uploader.ts'
import { Kernel } from '../../lib/replicator/kernel/kernel.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { Random, SimCluster } from '../../lib/tools/sim/index.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { seededStore } from './harness/seeded-store.ts'
import { folderOf } from './harness/share.ts'

const timeout = 600_000
const LOG_BYTES = 256 * 1024
/** At this rate, the quarter that a log always keeps covers 6 s, and the least that a hold keeps 50 s. */
const [WRITE_BYTES, WRITE_MS] = [10_000, 1000]
const ignore = (): void => {}

/** How long things take on one machine. */
interface Pace { checkMs: number, listMs: number, lastPartMs: number, logMs: number }

/** Compression runs in another thread, and the world has to stand still meanwhile. */
const sealing = new Map<string, { readonly done: Promise<void>, readonly resolve: () => void }>()
let current: Site | null = null

function patch (t: Test): void {
  const { followVerified, checkTables } = Kernel.prototype
  const { create } = ArchiveUploader.prototype
  const check = ({ env, settings }: Kernel): Promise<void> =>
    new Promise(resolve => { env.setTimer(resolve, current?.paceOf(settings.name).checkMs ?? 0) })
  Kernel.prototype.followVerified = async function (...args) { return await check(this).then(() => followVerified.apply(this, args)) }
  Kernel.prototype.checkTables = async function (...args) { await check(this).then(() => checkTables.apply(this, args)) }
  ArchiveUploader.prototype.create = function (...args) {
    let resolve = ignore
    const done = new Promise<void>(_resolve => { resolve = _resolve })
    sealing.set(nameFile(args[0]).name, { done, resolve })
    return create.apply(this, args)
  }
  t.teardown(() => {
    Object.assign(Kernel.prototype, { followVerified, checkTables })
    ArchiveUploader.prototype.create = create
    current = null
  })
}

class Site {
  readonly cluster: SimCluster
  readonly files = new Map<string, Uint8Array>()
  readonly archives = new Map<SimMachine, Archive>()
  /** What `onError` has got, and the logger. */
  readonly errors: Array<Error & { code?: unknown }> = []
  readonly logged: string[] = []
  /** The machines that have begun to upload a snapshot, once for each. */
  readonly uploaders: string[] = []
  /** Of the machine that writes. */
  peakLogBytes = 0
  /** Called when an upload begins. */
  onUpload: (name: string) => void = ignore
  readonly #paces = new Map<string, Pace>()
  #writes = 0
  #isWriting = true

  constructor (seed: number, members: number) {
    const warn = (line: string): void => { if (line.includes('archive')) this.logged.push(line) }
    const logger = { debug: ignore, info: ignore, warn, error: warn }
    const replicator = { logBytesMax: LOG_BYTES, scrubIntervalMs: Infinity, failureTimeoutMs: 5000, logger, ...members > 1 && { autopilot: { members } } }
    this.cluster = new SimCluster({ seed, disk: seededStore(seed), names: [...'abc'].slice(0, members), replicator }).start()
    if (process.env['TRANSCRIPT'] !== undefined) this.cluster.world.onLine = line => { console.log(`# ${line}`) }
    current = this
  }

  get a (): SimMachine { return this.cluster.machine('a') }

  paceOf (name: string): Pace {
    const pace = this.#paces.get(name) ?? { checkMs: 0, listMs: 20, lastPartMs: 20, logMs: 20 }
    this.#paces.set(name, pace)
    return pace
  }

  async run (done: () => boolean, limitMs: number): Promise<boolean> {
    const { cluster } = this
    const isOver = (): boolean => sealing.size > 0 || done()
    for (const end = cluster.world.now + limitMs; await cluster.run(isOver, end - cluster.world.now);) {
      if (sealing.size === 0) return true
      await Promise.all([...sealing.values()].map(({ done }) => done))
    }
    return false
  }

  async wait (ms: number): Promise<void> { await this.run(() => false, ms) }

  async until (promise: Promise<unknown>): Promise<void> {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => { isSettled = true })
    if (!await this.run(() => isSettled, 600_000)) throw new Error(`It hangs, after snapshots of ${this.uploaders.join()}`)
    await promise
  }

  /** `isLarge`: a snapshot has two parts, and so a second check. */
  async fill (isLarge: boolean): Promise<void> {
    await this.run(() => this.cluster.ready, 60_000)
    for (let i = 0; i < (isLarge ? 9 : 0); i++) await this.until(this.a.db.put(`row ${i}`, '.'.repeat(FILE_BYTES / 8)))
    // Until the log has dropped those rows.
    this.write(this.a)
    await this.wait(10_000)
    this.peakLogBytes = 0
  }

  write ({ db, process, replicator }: SimMachine): void {
    const next = (): void => {
      if (!this.#isWriting) return
      db.put('hot', String(++this.#writes).padEnd(WRITE_BYTES, '.')).catch(ignore)
      this.peakLogBytes = Math.max(this.peakLogBytes, replicator.stats().logBytes)
      process.setTimer(next, WRITE_MS)
    }
    next()
  }

  /** The first of them gets the lock. */
  async startArchives (machines = this.cluster.machines): Promise<void> {
    for (const machine of machines) {
      const onError = (error: Error): void => { this.errors.push(error) }
      this.archives.set(machine, archive(machine.replicator, this.#folderOn(machine), { delayMs: 1000, onError }))
      await this.wait(500)
    }
  }

  async flush (): Promise<void> { await this.until(Promise.all([...this.archives.values()].map(each => each.flush()))) }

  /** The archives stop for longer than the log reaches back. */
  async leaveGap (): Promise<void> {
    await this.startArchives()
    await this.flush()
    await this.until(Promise.all([...this.archives.values()].map(each => each.close())))
    await this.wait(10_000)
    this.uploaders.length = 0
  }

  /** Ends the writes. `gaps` and `alarms`: where those begin that `verify()` finds, and those that were reported. */
  async finish (): Promise<{ gaps: number[], alarms: number[], otherErrors: unknown[], isRestored: boolean, isLogShort: boolean }> {
    await this.flush()
    await this.wait(10_000)
    this.#isWriting = false
    await this.until(this.a.db.put('hot', 'last'))
    await this.flush()
    const folder = folderOf(this.files)
    const into = new MemoryLevel<string, string>()
    await restore({ folder, into })
    const startOf = (text: string): number => Number(/between positions (\d+) and \d+/.exec(text)?.[1])
    const isGap = ({ code }: { code?: unknown }): boolean => code === 'LEVEL_ARCHIVE_GAP'
    return {
      gaps: (await verify(folder)).problems.map(startOf),
      alarms: this.errors.filter(isGap).map(({ message }) => startOf(message)),
      otherErrors: this.errors.filter(error => !isGap(error)).map(({ code, message }) => code ?? message),
      isRestored: await into.get('hot') === 'last',
      isLogShort: this.cluster.machines.every(({ replicator }) => replicator.stats().logBytes < LOG_BYTES / 2)
    }
  }

  #folderOn ({ process, name: machine }: SimMachine): Folder {
    const folder = folderOf(this.files)
    const pace = this.paceOf(machine)
    const pass = (ms: number): Promise<void> => new Promise(resolve => { process.setTimer(resolve, ms) })
    return {
      ...folder,
      list: () => pass(pace.listMs).then(folder.list),
      listFrom: () => pass(20).then(folder.list),
      create: async (name, bytes) => {
        sealing.get(name)?.resolve()
        sealing.delete(name)
        const { kind, part, isLast } = readName(name) ?? {}
        if (kind === 'state' && part === 0) this.uploaders.push(machine)
        this.onUpload(name)
        await pass(isLast === true ? pace.lastPartMs : pace.logMs)
        this.cluster.world.say(`${machine} stores ${name}`)
        await folder.create(name, bytes)
      }
    }
  }
}

const sound = { otherErrors: [], isRestored: true, isLogShort: true }

tape('one member stores one snapshot, logs follow it, and only a gap is reported', { timeout }, async t => {
  patch(t)
  for (const seed of searchSeeds(12, 4)) {
    const random = new Random(seed ^ 0x5a9)
    const [members, isLarge, hasGap] = [seed % 2 === 0 ? 1 : 3, seed % 8 >= 6, random.chance(0.5)]
    const site = new Site(seed, members)
    await site.fill(isLarge)
    if (hasGap) await site.leaveGap()
    const [checkMs, listMs] = [random.pick([0, 15_000, isLarge ? 90_000 : 40_000]), random.pick([20, 8000, 20_000])]
    for (const { name } of site.cluster.machines) {
      // The others take over from a member whose upload hangs for 10 s.
      const lastPartMs = random.pick([20, members === 1 ? 20_000 : 7000])
      Object.assign(site.paceOf(name), { checkMs: checkMs * (0.6 + 0.4 * random.next()), listMs, lastPartMs })
    }
    await site.startArchives()
    const { gaps, ...rest } = await site.finish()
    // A slow listing and a slow upload together can last until the others take over. The default seeds avoid that.
    const mayOverlap = !hasDefaultSeeds && listMs > 20 && site.paceOf('a').lastPartMs === 7000
    const snapshots = mayOverlap ? new Set(site.uploaders).size : 1
    t.deepEqual(
      { snapshots: site.uploaders.length, gaps: gaps.length, logged: site.logged.length, ...rest },
      { snapshots, gaps: Number(hasGap), logged: Number(hasGap), alarms: gaps, ...sound },
      `seed ${seed}`
    )
  }
})

tape('after a kill within the hold, the log is free, the archive goes on, and no gap is unreported', { timeout }, async t => {
  patch(t)
  for (const seed of searchSeeds(4, 4)) {
    const random = new Random(seed ^ 0x1c111)
    const site = new Site(seed, seed % 2 === 0 ? 1 : 3)
    const { a, cluster } = site
    await site.fill(false)
    if (random.chance(0.5)) await site.leaveGap()
    Object.assign(site.paceOf('a'), { lastPartMs: 8000, listMs: 8000 })
    await site.startArchives()
    await site.run(() => site.uploaders.length > 0, 60_000)
    await site.wait(7000 + random.below(8000))
    t.ok(a.replicator.stats().logBytes > LOG_BYTES / 4, 'the log is held')
    if (random.chance(0.5)) a.kill()
    else a.cutPower()
    Object.assign(site.paceOf('a'), { lastPartMs: 20, listMs: 20 })
    a.start()
    await site.run(() => cluster.ready, 60_000)
    site.write(a)
    await site.wait(random.pick([0, 10_000]))
    await site.startArchives([a])
    const { gaps, alarms, ...rest } = await site.finish()
    t.deepEqual({ unreported: gaps.filter(gap => !alarms.includes(gap)), ...rest }, { unreported: [], ...sound }, `seed ${seed}`)
  }
})

tape('the hold lasts until slow logs have caught up', { timeout }, async t => {
  patch(t)
  const site = new Site(1, 1)
  await site.fill(true)
  // The log then has more than one file, and is not read during the upload of the first.
  site.paceOf('a').lastPartMs = 425_000
  site.onUpload = () => { site.paceOf('a').logMs = site.files.size === 2 ? 15_000 : 20 }
  await site.startArchives()
  await site.wait(460_000)
  t.deepEqual([await site.finish(), site.uploaders], [{ gaps: [], alarms: [], ...sound }, ['a']])
})

tape('another member takes over when the uploads of the first hang, and the log of that one stays bounded', { timeout }, async t => {
  patch(t)
  const site = new Site(1, 3)
  await site.fill(false)
  for (const [i, { name }] of site.cluster.machines.entries()) site.paceOf(name).checkMs = 15_000 + 1000 * i
  site.paceOf('a').lastPartMs = 1e9
  await site.startArchives()
  site.archives.delete(site.a)
  await site.wait(80_000)
  t.deepEqual([await site.finish(), site.uploaders], [{ gaps: [], alarms: [], ...sound }, ['a', 'b']])
  t.ok(site.peakLogBytes > LOG_BYTES && site.peakLogBytes < 2.2 * LOG_BYTES, `${site.peakLogBytes} bytes`)
})

tape('a writer that wakes up after a takeover reports no gap, and stores no snapshot', { timeout }, async t => {
  patch(t)
  const site = new Site(1, 3)
  await site.fill(false)
  await site.startArchives()
  await site.flush()
  site.paceOf('a').logMs = 60_000
  await site.wait(3000)
  site.paceOf('a').logMs = 20
  const other = site.archives.get(site.cluster.machine('b')) as Archive
  for (let i = 0; i < 35; i++) await site.until(other.flush()).then(() => site.wait(2000))
  t.deepEqual([await site.finish(), site.uploaders], [{ gaps: [], alarms: [], ...sound }, ['a']])
})

tape('a snapshot that outlasts the hold starts again, and says so', { timeout }, async t => {
  patch(t)
  const site = new Site(1, 1)
  await site.fill(true)
  // The hold keeps as much as the snapshot has so far.
  site.paceOf('a').logMs = 500_000
  site.onUpload = () => { if (site.uploaders.length > 1) site.paceOf('a').logMs = 20 }
  await site.startArchives()
  await site.run(() => site.uploaders.length > 1, 600_000)
  t.match(site.archives.get(site.a)?.stats().error ?? '', /starts again/)
  t.deepEqual([await site.finish(), site.logged.length], [{ gaps: [], alarms: [], ...sound, otherErrors: ['LEVEL_TIMEOUT'] }, 1])
})
