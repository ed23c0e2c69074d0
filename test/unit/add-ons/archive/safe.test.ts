/** An archive says "safe" only of what can be restored: at shutdown, on nodes that do not write, and after a loss. */
import test from 'tape'
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import type { ArchiveOptions, Folder } from '../../../../lib/add-ons/archive/index.ts'
import { archive, verify } from '../../../../lib/add-ons/archive/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { verdict } from '../../replicator/trio.ts'
import { fastClock } from './clocks.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, restored, round } from './one-node.ts'

const timeout = 60_000

interface Node {
  readonly machine: SimMachine
  readonly backup: Archive
  readonly errors: string[]
}

/** Three nodes in virtual time, each with an archive. The one that writes it comes first. */
async function trio (folderOf: (name: string) => Folder, options: ArchiveOptions = {}): Promise<[SimCluster, Node, Node, Node]> {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'c'], replicator: { minConsensus: 1 } }).start()
  await cluster.run(() => cluster.ready)
  const nodes = cluster.machines.map(machine => {
    const { replicator, name } = machine
    const errors: string[] = []
    const backup = new Archive(replicator, folderOf(name), { delayMs: 1000, onError: ({ message }) => { errors.push(message) }, ...options })
    return { machine, backup, errors }
  })
  await cluster.run(() => nodes.some(({ backup }) => backup.stats().running && backup.stats().position > 0))
  return [cluster, ...nodes.sort((a, b) => Number(b.backup.stats().running) - Number(a.backup.stats().running)) as [Node, Node, Node]]
}

for (const end of ['db', 'replicator', 'backup'] as const) {
  test(`${end}.close() stores the last write, also before the first snapshot`, { timeout }, async (t) => {
    for (const hasSnapshot of [false, true]) {
      const node = alone(t)
      const folder = new MemoryFolder()
      await node.db.put('a', '1')
      const backup = archive(node.replicator, folder, { onError: t.error })
      if (hasSnapshot) await backup.flush().then(() => node.db.put('b', '1'))
      await { ...node, backup }[end].close()
      t.equal(await restored(folder), hasSnapshot ? 'a=1 b=1' : 'a=1')
      await backup.close()
    }
  })

  test(`${end}.close() reports a last write that is refused`, { timeout }, async (t) => {
    const node = alone(t)
    const folder = new MemoryFolder()
    const codes: unknown[] = []
    const backup = archive(node.replicator, folder, { onError: error => { codes.push((error as { code?: unknown }).code) } })
    await backup.flush()
    folder.trouble = () => 'fail'
    await node.db.put('a', '1')
    if (end !== 'backup') await node[end].close()
    t.equal(await verdict(backup.close()), 'LEVEL_ARCHIVE_BEHIND -')
    t.equal(codes.at(-1), 'LEVEL_ARCHIVE_BEHIND')
    t.ok(backup.stats().behindMs > 0)
  })
}

test('the last writes are stored in whichever order nodes shut down', { timeout }, async (t) => {
  for (const order of ['at once', 'the writer first', 'the writer leaves'] as const) {
    const folder = new MemoryFolder()
    const [cluster, ...nodes] = await trio(() => folder, { delayMs: 1e9 })
    const [writer, other] = nodes
    if (order === 'the writer first') await cluster.until(writer.machine.db.close())
    await cluster.until((order === 'the writer leaves' ? writer : other).machine.db.put('last', '1'))
    if (order === 'the writer leaves') await cluster.until(writer.machine.leave())
    else await cluster.until(Promise.all(nodes.map(({ machine }) => machine.db.close())))
    t.equal(await restored(folder), 'last=1', order)
    t.deepEqual(nodes.flatMap(({ errors }) => errors), [])
  }
})

test('a node that does not write tells how far the folder is behind, and can flush', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const [cluster, , other] = await trio(() => folder, { delayMs: 1e9 })
  await cluster.until(other.machine.db.put('a', '1'))
  await cluster.run(() => false, 5000)
  t.ok(other.backup.stats().behindMs >= 5000)
  await cluster.until(other.backup.flush())
  t.equal(await restored(folder), 'a=1')
  const { behindMs, running } = other.backup.stats()
  t.deepEqual([behindMs, running, folder.names('state').length], [0, false, 1])
})

test('while one node writes, the others store nothing', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const creators = new Set<string>()
  const [cluster, writer, other] = await trio(name => Object.assign(Object.create(folder) as Folder, {
    create: (file: string, bytes: Uint8Array) => creators.add(name) && folder.create(file, bytes)
  }))
  for (let i = 0; i < 30; i++) {
    await cluster.until(other.machine.db.put('a', `${i}`))
    await cluster.run(() => false, 700)
  }
  t.deepEqual([...creators], [writer.machine.name])
})

test('different folders with one name all get an archive', { timeout }, async (t) => {
  const folders: Record<string, MemoryFolder> = { a: new MemoryFolder(), b: new MemoryFolder(), c: new MemoryFolder() }
  const [cluster, ...nodes] = await trio(name => folders[name] as Folder)
  t.ok(nodes[1].backup.stats().behindMs > 0, 'an empty folder is behind')
  for (const value of ['1', '2']) {
    await cluster.until(nodes[0].machine.db.put('a', value))
    await cluster.run(() => false, 100)
    t.ok(await cluster.run(() => nodes.every(({ backup }) => backup.stats().behindMs === 0), 15_000))
    for (const folder of Object.values(folders)) t.equal(await restored(folder), `a=${value}`)
  }
})

test('a writer that fails or hangs is replaced; if all fail, all say so', { timeout }, async (t) => {
  for (const trouble of [() => Promise.reject(new Error('access denied')), () => new Promise<void>(() => {})]) {
    const folder = new MemoryFolder()
    const refused = new Set<string>()
    const [cluster, ...nodes] = await trio(name => Object.assign(Object.create(folder) as Folder, {
      create: (file: string, bytes: Uint8Array) => refused.has(name) ? trouble() : folder.create(file, bytes)
    }))
    const [writer, other] = nodes
    refused.add(writer.machine.name)
    await cluster.until(other.machine.db.put('a', '1'))
    t.ok(await cluster.run(() => other.backup.stats().behindMs === 0, 30_000))
    t.equal(await restored(folder), 'a=1')
    if (writer.errors.length === 0) continue
    await cluster.until(writer.machine.db.put('a', '2').then(() => writer.backup.flush()))
    t.equal(await restored(folder), 'a=2', 'the one that is refused can flush')
    for (const { machine } of nodes) refused.add(machine.name)
    await cluster.until(other.machine.db.put('a', '3'))
    t.ok(await cluster.run(() => nodes.every(({ backup }) => backup.stats().error === 'access denied'), 60_000))
    t.ok(nodes.every(({ backup }) => backup.stats().behindMs > 0))
  }
})

test('whichever file vanishes, that is reported and repaired, by flush() or in time', { timeout }, async (t) => {
  for (const [victim, flushes] of [0, 1, 2, 3, 'all'].flatMap(victim => [[victim, true], [victim, false]] as const)) {
    const { db, replicator } = alone(t)
    const folder = new MemoryFolder()
    const errors: Error[] = []
    let skipMs = 0
    const clock = { ...fastClock(), wall: () => Date.now() + skipMs }
    const backup = new Archive(replicator, folder, { onError: error => { errors.push(error) } }, clock)
    await backup.flush()
    for (const key of ['a', 'b', 'c']) await db.put(key, '1').then(() => backup.flush())
    for (const [i, name] of [...folder.files.keys()].entries()) if (victim === 'all' || victim === i) folder.files.delete(name)
    if (flushes) {
      await backup.flush()
    } else {
      skipMs += 300_000
      while (errors.length === 0 || backup.stats().error !== null) await new Promise(setImmediate)
    }
    t.equal(await restored(folder), 'a=1 b=1 c=1', `file ${victim}`)
    t.match(errors.map(({ message }) => message).join(), /^Files have vanished from memory: /)
    await backup.close()
  }
})

test('a check lists nothing older than the newest snapshot', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  for (let i = 0; i < 5; i++) await round(replicator, folder, () => db.put('a', `${i}`))
  for (const now = Date.now(); Date.now() < now + 3;) await new Promise(setImmediate)
  const old = [...folder.files.keys()]
  await db.put('a', 'new')
  const snapshotter = archive(replicator, folder, { stateEveryMs: 1 })
  while (folder.names('state').length < 2) await snapshotter.flush().then(() => new Promise(setImmediate))
  await snapshotter.close()

  const listed: string[] = []
  const note = (names: string[]): string[] => { listed.push(...names); return names }
  const backup = archive(replicator, Object.assign(Object.create(folder) as Folder, {
    list: async () => note(await folder.list()),
    listFrom: async (first: string) => note((await folder.list()).filter(name => name >= first))
  }))
  await backup.flush()
  listed.length = 0
  await db.put('b', '1')
  await backup.close()
  t.ok(listed.length > 0)
  t.deepEqual(listed.filter(name => old.includes(name)), [])
  t.ok((await verify(folder)).whole)
})
