/** When a snapshot transfer sends an image, and what the program sees of it. `cluster/images` has the crashes. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { join } from 'node:path'
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import type { ReplicatorOptions, SyncProgress } from '../../../index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { decode, encode } from '../../../lib/node/images/messages.ts'
import { monitor } from '../../../lib/add-ons/monitor/index.ts'
import { unconfirmedKey } from '../../../lib/store/layout.ts'
import { Manifest } from '../../../lib/store/leveldb/manifest.ts'
import { manifestOf } from '../../../lib/store/leveldb/manifest-writer.ts'
import { StagedImage } from '../../../lib/store/leveldb/staged-image.ts'
import { serve } from '../../support/admin.ts'
import { plant } from '../../support/hidden.ts'
import { runCommand } from '../../support/run-command.ts'
import type { TestCluster, TestNode } from '../../support/toolkit.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../support/toolkit.ts'
import type { Database } from '../replicator/trio.ts'
import { addressOf } from '../replicator/trio.ts'

const timeout = 180_000
const logger = { debug () {}, info () {}, warn () {}, error () {} }
const observer = { role: 'observer', minConsensus: undefined } as const
const levelOf = (node: Pick<TestNode, 'db'>): ClassicLevel => node.db as unknown as ClassicLevel

async function fill ({ db }: TestNode, batches: number): Promise<void> {
  for (let i = 0; i < batches; i++) {
    await db.batch(Array.from({ length: 50 }, () => (
      { type: 'put', key: randomBytes(8).toString('hex'), value: randomBytes(7500).toString('base64') }
    )))
  }
}

/** Writes 8 MB, and goes on until these nodes' logs lack the first of that: at rest, a log need not shrink. */
async function fillBeyondLogs (writer: TestNode, nodes: readonly TestNode[]): Promise<void> {
  await fill(writer, 1)
  const { applied } = writer.replicator.stats()
  await fill(writer, 15)
  while (nodes.some(({ replicator }) => replicator.stats().logStart <= applied)) await fill(writer, 1)
}

/** Three members with 8 MB, of which their logs have only the end. */
async function filled (t: Test): Promise<TestCluster> {
  const trio = await cluster(t, { store: 'disk', minConsensus: 1, logBytesMax: 256 * 1024, logger })
  await trio.a.db.put('expiring', 'soon', { ttlMs: 3_600_000 })
  await fillBeyondLogs(trio.a, trio.nodes)
  return trio
}

/** Runs `hook` before each call of this function of `fs` that concerns an image. */
function before (t: Test, name: 'rename' | 'link' | 'open', hook: (path: string, args: unknown[]) => unknown): () => void {
  const original = fs[name] as (...args: unknown[]) => Promise<never>
  const mocked = mock.method(fs, name, async (...args: unknown[]) => {
    const path = args.map(String).find(arg => arg.includes('quorum-level-images'))
    if (path !== undefined) await hook(path, args)
    return await original(...args)
  })
  const restore = (): void => { mocked.mock.restore() }
  defer(t, restore)
  return restore
}

function countInstalls (t: Test): { count: number } {
  const installs = { count: 0 }
  before(t, 'rename', path => { if (path.endsWith('next-current')) installs.count++ })
  return installs
}

async function isEqual (one: Pick<TestNode, 'replicator'>, other: TestNode): Promise<boolean> {
  await one.replicator.ready()
  const digests = await eventually(async () => {
    const digests = await Promise.all([one, other].map(({ replicator }) => replicator.digest()))
    return digests[0]!.position === digests[1]!.position && digests
  })
  return JSON.stringify(digests[0]) === JSON.stringify(digests[1])
}

function hasLeftovers (nodes: readonly TestNode[]): boolean {
  return nodes.some(({ directory }) => existsSync(join(directory!, 'quorum-level-images')))
}

test('a new member gets an image, shows its progress, and is verified before it is ready', { timeout }, async t => {
  const { a, nodes, start } = await filled(t)
  const d = start('d')
  const [events, reasons]: [SyncProgress[], string[]] = [[], []]
  const isMarked = async (): Promise<boolean> => undefined !== await Reflect.apply(
    Reflect.get(ClassicLevel.prototype, '_get'), d.db, [unconfirmedKey, { keyEncoding: 'view', valueEncoding: 'view' }]
  )
  const wasMarked = d.replicator.ready().then(isMarked)
  d.replicator.on('sync', progress => {
    events.push(progress)
    reasons.push(d.replicator.stats().waitingFor)
  })
  const early = d.db.keys().all()
  let whileClosed: [string, Promise<number>] | undefined
  before(t, 'rename', () => {
    whileClosed ??= [levelOf(d).getProperty('leveldb.num-files-at-level0'), levelOf(d).approximateSize('0', 'g')]
  })

  t.ok(await isEqual(d, a), 'the data are equal')
  t.equal((await early).length, 801, 'an iterator that has waited reads the image')
  t.match(whileClosed?.[0] ?? '', /^\d+$/, 'getProperty() answers while the store is closed')
  t.ok(await whileClosed![1] > 4_000_000, 'approximateSize() waits for the image')
  const copying = events.filter(({ phase, total }) => phase === 'copy' && total > 0)
  t.ok(copying.length > 2 && new Set(copying.map(({ total }) => total)).size === 1, 'the total is known throughout')
  t.equal(copying.at(-1)?.done, copying[0]?.total)
  t.ok(reasons.some(reason => /\(copied \d\.\d of \d+\.\d MB from [abc] /.test(reason)), 'waitingFor has the bytes')
  t.ok(events.some(({ phase }) => phase === 'verify'), 'it is compared before it is ready')
  t.notOk(await wasMarked, 'which confirms it')
  t.ok((await d.replicator.timeLeft('expiring') ?? 0) > 0, 'a TTL has come along')
  await a.db.put('expiring', 'never')
  t.equal(await d.replicator.timeLeft('expiring'), await a.replicator.timeLeft('expiring'), 'and a put ends it')
  await eventually(() => !hasLeftovers([...nodes, d]))
})

test('the command and the monitor show the bytes of an image', { timeout }, async t => {
  const { a, b, c, board, start } = await filled(t)
  /** Holds the transfer at its first table. `pattern` finds the bytes that are done, and the total. */
  async function check (name: string, begin: () => TestNode, pattern: RegExp): Promise<void> {
    let resume: (() => void) | undefined
    const restore = before(t, 'open', async path => {
      if (path.endsWith('.ldb')) await new Promise<void>(resolve => { resume = resolve })
    })
    const { replicator } = begin()
    const address = await serve(t, monitor(replicator))
    try {
      await eventually(() => resume)
      const { done, total } = replicator.stats().sync!
      t.ok(done > 0 && done < total, `${name}: a part has arrived`)
      const status = (await runCommand(['status', address])).stdout
      for (const [where, text] of Object.entries({ status, page: await (await fetch(`http://${address}/`)).text() })) {
        const { part, unit, all } = pattern.exec(text.replace(/\s+/g, ' '))?.groups ?? {}
        const errors = [Number(part) * (unit === 'kB' ? 1e3 : 1e6) - done, Number(all) * 1e6 - total]
        t.ok(Math.abs(errors[0]!) < 51_000 && Math.abs(errors[1]!) <= 0.05 * total, `${name}: ${where} has both counts`)
      }
    } finally {
      restore()
      resume?.()
    }
    await replicator.ready()
    t.doesNotMatch((await runCommand(['status', address])).stdout, pattern, `${name}: not once it is ready`)
  }

  board.unplug(c.port)
  await eventually(() => a.replicator.stats().live.length === 2)
  await fillBeyondLogs(a, [a, b])
  const plug = (): TestNode => {
    board.plug(c.port)
    return c
  }
  await check('a member that is behind', plug, /catching up, \d+ % \((?<part>[\d.]+) (?<unit>[kM]B) of (?<all>[\d.]+) MB\)/)
  await check('a new node', () => start('d'), /\(copied (?<part>[\d.]+) of (?<all>[\d.]+) MB from [abc] /)
})

test('a wrong value with a right checksum does not come with an image into a ready member', { timeout }, async t => {
  for (const isReplacement of [false, true]) {
    const { nodes, start } = await filled(t)
    const lost = nodes.find(({ replicator }) => !replicator.stats().isCoordinator)!
    const staying = nodes.filter(node => !isReplacement || node !== lost)
    if (isReplacement) await lost.replicator.close()
    await staying[0]!.db.put('key', 'right')
    // The source is not known before it links its tables, so all have the wrong value until then.
    for (const { replicator } of staying) await plant(replicator, 'key', 'wrong')
    let isFirst = true
    const restore = before(t, 'link', async path => {
      if (!isFirst) return
      isFirst = false
      const others = staying.filter(({ directory }) => !path.startsWith(`${directory}/`))
      for (const { replicator } of others) await plant(replicator, 'key', 'right')
    })
    const d = start('d', isReplacement ? { replaces: lost.name } : {})
    d.replicator.on('error', () => {})
    const outcome = await errorCode(d.replicator.ready())
    t.notOk(isFirst, 'an image was taken')
    if (isReplacement) {
      t.equal(outcome, 'LEVEL_DIVERGED', 'one against one: the replacement of a lost member stops')
      t.notOk(staying[0]!.replicator.stats().members.includes(d.replicator.stats().id), 'and was never admitted')
    } else {
      t.deepEqual([outcome, await d.db.get('key')], ['resolved', 'right'], 'two against one: it copies again')
    }
    restore()
  }
})

test('where an image is not safe, the copy goes by entries', { timeout }, async t => {
  const { a, b, c, nodes, board, start } = await filled(t)
  const installs = countInstalls(t)
  const root = await tempDirectory(t)
  let port = 10
  async function observe (name: string, level: ClassicLevel, options: ReplicatorOptions = {}): Promise<void> {
    const [db, address] = [level as unknown as Database, addressOf(++port)]
    const replicator =
      Replicator(db, { role: 'observer', peers: [addressOf(1)], transport: board.transport(port), logger, ...options })
    board.add({ db, replicator, address })
    t.deepEqual([await isEqual({ replicator }, a), installs.count], [true, 0], name)
    await level.close()
  }

  await observe('the option', new ClassicLevel(join(root, 'option')), { snapshotTransfer: 'entries' })
  await observe('a shared handle', new ClassicLevel(join(root, 'shared'), { multithreading: true }))
  const opened = new ClassicLevel(join(root, 'opened'))
  await opened.open()
  await observe('a database that was open before it was wrapped', opened)
  class Counting extends ClassicLevel {
    async _batch (...args: unknown[]): Promise<void> {
      await Reflect.apply(Reflect.get(ClassicLevel.prototype, '_batch'), this, args)
    }
  }
  await observe('a subclass that sees the writes', new Counting(join(root, 'subclass')) as unknown as ClassicLevel)
  const restore = before(t, 'link', () => { throw Object.assign(new Error('no links'), { code: 'EPERM' }) })
  await observe('a source without hard links', new ClassicLevel(join(root, 'links')))
  restore()
  // As on virtiofs, where `bsize` is not the unit of the counts.
  const disk = (bavail: number) => ({ bavail, blocks: 1e6, bsize: 2 ** 20, frsize: 4096 })
  const statfs = mock.method(fs, 'statfs', async (path: string) => disk(path.endsWith('room') ? 1000 : 1e6))
  await observe('a disk without room for a second copy', new ClassicLevel(join(root, 'room')))
  statfs.mock.mockImplementation(async (path: string) => disk(path.endsWith('source') ? 1e6 : 1000))
  await observe('a source whose disk is nearly full', new ClassicLevel(join(root, 'source')))
  statfs.mock.restore()

  const snapshot = levelOf(c).snapshot()
  const keys = await c.db.keys().all()
  board.unplug(c.port)
  await eventually(() => a.replicator.stats().live.length === 2)
  await fillBeyondLogs(a, [a, b])
  const phases = new Set<string>()
  c.replicator.on('sync', ({ phase }) => phases.add(phase))
  board.plug(c.port)
  t.deepEqual([await isEqual(c, a), phases.has('copy'), installs.count], [true, true, 0], 'an open snapshot')
  t.deepEqual(await levelOf(c).keys({ snapshot }).all(), keys, 'which keeps what it had')
  await snapshot.close()

  t.deepEqual([await isEqual(start('e', observer), a), installs.count], [true, 1], 'any other observer gets one')
  await eventually(() => !hasLeftovers(nodes))
})

test('a transfer resumes after a lost connection, and the source keeps its log for it', { timeout }, async t => {
  const { a, board, start } = await filled(t)
  const installs = countInstalls(t)
  const opened: string[] = []
  const images = new Set<string>()
  before(t, 'open', async (path, [, flags]) => {
    if (path.endsWith('.link')) images.add(join(path, '..'))
    if (flags !== 'a+' || opened.push(path) !== 2) return
    board.unplug(d.port)
    board.plug(d.port)
    // Many times what the log keeps otherwise. The flush of the store lets it be truncated.
    await fill(a, 6)
    const { committed } = a.replicator.stats()
    await eventually(() => a.replicator.stats().applied >= committed)
    await new Promise(resolve => setTimeout(resolve, 1500))
  })
  const d = start('d', observer)
  t.ok(await isEqual(d, a), 'the data are equal')
  t.deepEqual([images.size, installs.count], [1, 1], 'one image was enough')
  t.equal(new Set(opened).size, opened.length, 'no table came twice')
})

test('a source keeps its log while its receiver installs an image, however long that takes', { timeout }, async t => {
  const { a, nodes, start } = await filled(t)
  const installs = countInstalls(t)
  // Shortens the time after which a source gives up a silent receiver.
  const { setTimer } = realEnvironment
  let idleMs = 60_000
  defer(t, () => { realEnvironment.setTimer = setTimer })
  realEnvironment.setTimer = (fn, ms, keepsAlive) => setTimer(fn, ms === 60_000 ? idleMs : ms, keepsAlive)
  before(t, 'open', () => { idleMs = 5000 })
  before(t, 'rename', async path => {
    if (!path.endsWith('next-current') || installs.count > 0) return
    await new Promise(resolve => setTimeout(resolve, idleMs + 1000))
    await fillBeyondLogs(a, nodes.filter(({ replicator }) => replicator.stats().id !== d.replicator.stats().sync?.source))
  })
  const d = start('d', observer)
  t.ok(await isEqual(d, a), 'the data are equal')
  t.equal(installs.count, 1, 'one image was enough')
})

test('a receiver whose images outlast the log of their source says so', { timeout }, async t => {
  const { a, nodes, start } = await filled(t)
  const warnings: string[] = []
  let stalls = 0
  before(t, 'open', async (_, [, flags]) => {
    const begun = d.replicator.trace().filter(({ event }) => event === 'reset').length
    if (flags !== 'a+' || begun === stalls || begun > 2) return
    stalls = begun
    await fillBeyondLogs(a, nodes.filter(node => node !== d))
  })
  const d = start('d', { ...observer, logger: { ...logger, warn (text: string) { warnings.push(text) } } })
  t.ok(await isEqual(d, a), 'the data are equal in the end')
  t.match(warnings.join('\n'), /started again 2 times: this node has fallen behind the log of/)
})

test('a source gives up its image when its disk fills, while its receiver is stalled', { timeout }, async t => {
  const { a, nodes, start } = await filled(t)
  const installs = countInstalls(t)
  let free = 2 ** 30
  const statfs = mock.method(fs, 'statfs', async () => ({ bavail: free, blocks: 2 ** 30, bsize: 1 }))
  defer(t, () => { statfs.mock.restore() })
  before(t, 'open', async (_, [, flags]) => {
    if (flags !== 'a+' || free < 2 ** 30) return
    t.ok(hasLeftovers(nodes), 'the source has links')
    free = 100 * 2 ** 20
    await eventually(() => !hasLeftovers(nodes))
  })
  t.deepEqual([await isEqual(start('d', observer), a), installs.count, free < 2 ** 30], [true, 0, true])
})

test('a receiver that was restarted deletes the image before LevelDB opens, and takes entries', { timeout }, async t => {
  const { a, start } = await filled(t)
  const installs = countInstalls(t)
  let closed: Promise<void> | undefined
  const restore = before(t, 'open', (_, [, flags]) => { if (flags === 'a+') closed ??= first.db.close() })
  const first = start('d', observer)
  await eventually(() => closed !== undefined)
  await closed
  restore()
  const leftover = join(first.directory!, 'quorum-level-images', 'left')
  await fs.mkdir(leftover, { recursive: true })
  writeFileSync(join(leftover, '000001.ldb'), 'of a process that was killed')

  const native = ClassicLevel.prototype as any
  const { _open } = native
  const wasThere: boolean[] = []
  const opening = mock.method(native, '_open', function (this: unknown, options: object) {
    wasThere.push(existsSync(leftover))
    return _open.call(this, options)
  })
  defer(t, () => { opening.mock.restore() })
  const second = start('d', observer)
  t.deepEqual([await isEqual(second, a), installs.count, wasThere], [true, 0, [false]])
  t.notOk(hasLeftovers([second]))
})

test('a start leaves the image of another process that has the database', { timeout }, async t => {
  const location = await tempDirectory(t)
  const program = `const db = new (require('classic-level').ClassicLevel)(process.argv[1])
    db.open().then(() => { console.log('open'); process.stdin.resume() })`
  const other = spawn(process.execPath, ['-e', program, location])
  defer(t, () => Promise.all([once(other, 'exit'), other.kill()]))
  await once(other.stdout, 'data')
  const image = join(location, 'quorum-level-images', 'in use')
  await fs.mkdir(image, { recursive: true })
  const db = new ClassicLevel(location)
  Replicator(db, { logger }).on('error', () => {})
  t.equal(await errorCode(db.open()), 'LEVEL_DATABASE_NOT_OPEN')
  t.ok(existsSync(image))
})

test('a damaged table stops its source, and one that is damaged on its way is not installed', { timeout }, async t => {
  const { nodes, start } = await filled(t)
  const installs = countInstalls(t)
  const flip = (path: string): void => {
    const bytes = readFileSync(path)
    bytes[100]! ^= 1
    writeFileSync(path, bytes, { flag: 'r+' })
  }

  const handle = await fs.open(import.meta.filename)
  const append = mock.method(Object.getPrototypeOf(handle), 'appendFile', function (this: fs.FileHandle, bytes: Uint8Array) {
    bytes[100]! ^= 1
    return this.writeFile(bytes)
  })
  await handle.close()
  const d = start('d', observer)
  t.deepEqual([await isEqual(d, nodes[0]!), append.mock.callCount(), installs.count], [true, 1, 0], 'it takes entries')
  append.mock.restore()

  let damaged = ''
  before(t, 'open', path => { if (path.endsWith('.link') && damaged === '') flip(damaged = path) })
  const e = start('e', observer)
  await e.replicator.ready()
  const source = nodes.find(({ directory }) => damaged.startsWith(`${directory}/`))!
  t.equal(await errorCode(source.replicator.ready()), 'LEVEL_CORRUPTION', 'the source has failed')
  t.ok(await isEqual(e, nodes.find(node => node !== source)!), 'another member has given the data')
  await eventually(() => !hasLeftovers([...nodes, d, e]))
})

test('an offer that is damaged on its way is given up, and the copy goes by entries', { timeout }, async t => {
  const { a, start } = await filled(t)
  const installs = countInstalls(t)
  const { create } = StagedImage
  const created = mock.method(StagedImage, 'create', (...args: Parameters<typeof create>) => {
    args[2].tables[0]!.bounds[0][0]! ^= 0x40
    return create(...args)
  })
  defer(t, () => { created.mock.restore() })
  const warnings: string[] = []
  const d = start('d', { ...observer, logger: { ...logger, warn: (...args: unknown[]) => warnings.push(JSON.stringify(args)) } })
  t.deepEqual([await isEqual(d, a), created.mock.callCount(), installs.count], [true, 1, 0])
  t.match(warnings.join(), /given up an image.* offer/, 'with a warning')
  t.notOk((await d.db.getMany(await a.db.keys().all())).includes(undefined as never), 'get() finds every key')
  t.notOk(hasLeftovers([d]))
})

test('a MANIFEST of several blocks is read as it was written, also by LevelDB', { timeout }, async t => {
  const directory = await tempDirectory(t)
  const key = (i: number): Uint8Array => new TextEncoder().encode(`${String(i).padStart(200, '0')}\x01\0\0\0\0\0\0\0`)
  const tables = Array.from({ length: 300 }, (_, i) => ({ level: 6, size: 2 ** 33 + i, bounds: [key(2 * i), key(2 * i + 1)] as const }))
  const { name, bytes } = manifestOf({ tables, sequence: 2 ** 40 }, 10)
  writeFileSync(join(directory, name), bytes)
  writeFileSync(join(directory, 'CURRENT'), `${name}\n`)
  const manifest = new Manifest(directory)
  await manifest.update()
  t.deepEqual([...manifest.tables.values()].map(({ level, size, bounds }) => ({ level, size, bounds })), tables)
  t.equal(manifest.sequence, 2 ** 40)
  for (const number of manifest.tables.keys()) writeFileSync(join(directory, `${String(number).padStart(6, '0')}.ldb`), '')
  const db = new ClassicLevel(directory)
  await db.open()
  t.equal(db.getProperty('leveldb.num-files-at-level6'), '300')
  await db.close()
  t.equal(readdirSync(directory).filter(name => name.endsWith('.ldb')).length, 300)
})

test('an offer with an impossible table is refused', { timeout }, async t => {
  const table = { level: 0, size: 48, bounds: [new Uint8Array(8), new Uint8Array(8)] as const }
  const codeOf = (change: object): Promise<string> => errorCode(() => decode(
    encode({ type: 'offer', id: 1, isUnconfirmed: false, layout: { sequence: 1, tables: [{ ...table, ...change }] } })
  ))
  t.equal(await codeOf({}), 'resolved')
  for (const change of [{ level: 7 }, { size: 47 }, { bounds: [new Uint8Array(7), new Uint8Array(9)] }]) {
    t.notEqual(await codeOf(change), 'resolved', Object.keys(change).join())
  }
})
