import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { Child } from '../child.ts'
import { hasCpuTimes } from '../compare/cpu.ts'
import { Meter } from '../large/meter.ts'
import { Writer } from '../large/writer.ts'
import type { LargeMethods } from '../processes/large.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

type Database = Child<LargeMethods>

const host = '127.0.0.1'
/** 8 MB of large values. */
const SCATTERED = 2000

export const large: Scenario = {
  name: 'large',
  title: 'The life of a large database',
  about: 'A plain LevelDB of largeMegabytes, written in sorted or in random order, becomes a cluster of three, beside up to five writes of 4 kB a second. ' +
    'CPU time and written bytes are those of all processes, and disk and heap those of the largest. Scrubs have no rate limit. ' +
    'No write may fail, and each node and the restored backup must have the digest of all that was written.',
  parts: ['large-sorted', 'large-random'],
  columns: [
    { key: 'seconds', title: 's', digits: 1 },
    { key: 'cpuSeconds', title: 'CPU s', digits: 1 },
    { key: 'writtenMegabytes', title: 'MB written', digits: 0 },
    { key: 'diskMegabytes', title: 'peak disk MB', digits: 0 },
    { key: 'heapMegabytes', title: 'heap MB after', digits: 1 },
    { key: 'longestMs', title: 'longest write ms', digits: 0 }
  ],
  async measure (bench) {
    const rows: Row[] = []
    if (!hasCpuTimes) bench.note('left out: it needs Linux')
    else for (const part of bench.parts) rows.push(...await measureLife(bench, part.replace('large-', '')))
    return rows
  }
}

async function measureLife (bench: Bench, order: string): Promise<Row[]> {
  const [meter, writer, ports] = [new Meter(), new Writer(), await freePorts(3)]
  const running = new Set<Database>()
  const rows: Row[] = []
  const at = (name: string): string => join(bench.folder, order, name)

  async function start (name: string): Promise<Database> {
    const child = await Child.start<LargeMethods>('large', { location: at(name), megabytes: bench.settings.largeMegabytes })
    meter.add(child.pid, at(name))
    running.add(child)
    return child
  }
  async function end (child: Database, how: 'close' | 'kill'): Promise<void> {
    if (how === 'close') await child.call('close')
    meter.remove(child.pid)
    running.delete(child)
    await child.kill()
  }
  async function step (name: string, work: () => Promise<unknown>): Promise<void> {
    writer.longestMs = 0
    const costs = await meter.measure(work)
    const { longestMs, failures } = writer
    const heapMegabytes = Math.max(...await Promise.all([...running].map((child) => child.call('heapBytes')))) / 1e6
    const values = { ...costs, heapMegabytes, ...longestMs > 0 && { longestMs } }
    rows.push({ name: `${order}: ${name}`, values })
    bench.note(`${name}: ${Object.entries(values).map(([key, value]) => `${key} ${value.toFixed(1)}`).join(', ')}`)
    if (failures.length > 0) bench.note(`${failures.length} writes have failed so far: ${failures.at(-1)}`)
  }
  const nodes: Database[] = []
  /** The options are those of "Grow a large database to three nodes" in docs/embedding.md. */
  async function startNode (i: number, isAlone = false): Promise<void> {
    const name = `db${i + 1}`
    const stage = isAlone
      ? { minConsensus: 0, consistency: 'strong' as const }
      : { peers: ports.map((port) => ({ host, port })), autopilot: { members: 3 } }
    nodes[i] = await start(name)
    await nodes[i].call('wrap', { name, host, port: ports[i]!, scrubIntervalMs: Infinity, scrubBytesPerSecond: Infinity, ...stage })
  }

  try {
    const plain = await start('db1')
    // Sorted keys are never compacted, so only a smaller memtable gives their tables the usual 2 MB.
    await plain.call('open', order === 'sorted' ? { writeBufferSize: 2e6 } : {})
    await step('fill a plain database', async () => {
      await writer.add(plain.call('fill', order === 'random'))
      await writer.add(plain.call('scatter', SCATTERED))
    })
    // A database whose MANIFEST reaches back to its creation would need no first check.
    await plain.call('close')
    await plain.call('open', {})
    await end(plain, 'close')

    await step('first start', () => startNode(0, true))
    await writer.moveTo(nodes[0]!)
    await step('rest of the first check', async () => { while (!await nodes[0]!.call('isChecked')) await delay(200) })
    await step('write 8 MB', () => writer.add(nodes[0]!.call('scatter', SCATTERED)))
    await step('scrub one node', () => nodes[0]!.call('scrub'))
    await step('two nodes join', () => Promise.all([startNode(1), startNode(2)]))
    await writer.moveTo(nodes[1]!)
    await step('restart the first with autopilot', () => end(nodes[0]!, 'close').then(() => startNode(0)))
    await step('kill and restart a member', () => end(nodes[2]!, 'kill').then(() => startNode(2)))
    await step('scrub three nodes', () => nodes[0]!.call('scrub'))
    await step('back up', () => nodes[0]!.call('backUp', at('archive')))
    await writer.moveTo(null)
    await nodes[0]!.call('endBackup')

    const digests: bigint[] = []
    await step('read all on three nodes', async () => { for (const node of nodes) digests.push(await node.call('digest')) })
    await Promise.all(nodes.map((node) => end(node, 'close')))
    await rm(at('db1'), { recursive: true })
    const restored = await start('restored')
    await restored.call('open', {})
    await step('restore', () => restored.call('restore', at('archive')))
    digests.push(await restored.call('digest'))
    if (digests.some((digest) => digest !== writer.digest)) throw new Error(`the digests are ${digests.join(', ')}, not ${writer.digest}`)
    if (writer.failures.length > 0) throw new Error(`${writer.failures.length} writes have failed: ${writer.failures[0]}`)
    return rows
  } finally {
    await Promise.all([writer.moveTo(null), ...[...running].map((child) => child.kill())])
    await rm(at(''), { recursive: true, force: true })
  }
}
