import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import type { WearParts } from '../checkers/steady-trouble.ts'

/** What many starts may add to the files of a machine. */
const BYTES_MAX = 3 * 2 ** 20
const FILES_MAX = 8
/** What a log takes in files, if it is moved there meanwhile. */
const LOG_BYTES = 4 * 2 ** 20
/**
 * How much longer the last starts may take than the first ones: reads take random times, and what was not flushed is applied again, until
 * there is enough of it for a flush.
 */
const TIMES_LONGER = 3
const MS_LONGER = 5
/** Those that are compared. */
const SAMPLE = 10

/** Starts a machine so many times, with a write each time, and looks at what it costs. Returns what is wrong. */
export async function manyStarts (machine: SimMachine, starts: number, parts: WearParts): Promise<string | null> {
  const { cluster, nemesis, write } = parts
  if (starts === 0) return null
  const { world } = cluster
  const before = usedBy(machine)
  // Syncs take random times, and more of them would not show.
  const { syncMs } = machine.behaviour
  machine.behaviour.syncMs = 0
  const times: number[] = []
  world.say(`${machine.name} is started ${starts} times`)
  for (let i = 0; i < starts; i++) {
    nemesis.kill(machine)
    const began = world.now
    machine.start()
    const isOpen = (): boolean => machine.replicator.status !== 'opening'
    if (!await cluster.run(isOpen, 60_000)) return `start ${i} of ${machine.name} does not end`
    times.push(world.now - began)
    write(machine)
    await cluster.run(() => false, 5)
  }
  machine.behaviour.syncMs = syncMs
  const after = usedBy(machine)
  const bytesMax = BYTES_MAX + (before.files === 0 ? LOG_BYTES : before.bytes)
  if (after.files > before.files + FILES_MAX || after.bytes > bytesMax) {
    return `${machine.name} has ${after.files} files with ${after.bytes} bytes after ${starts} starts; ` +
      `before, ${before.files} with ${before.bytes}`
  }
  const [first, last] = [times.slice(0, SAMPLE), times.slice(-SAMPLE)].map(some => some.reduce((a, b) => a + b, 0)) as [number, number]
  if (last <= TIMES_LONGER * first + SAMPLE * MS_LONGER) return null
  return `the last starts of ${machine.name} take ${last.toFixed(1)} ms, and the first took ${first.toFixed(1)} ms`
}

function usedBy ({ disk }: SimMachine): { files: number, bytes: number } {
  const files = [...disk.files.names.values()]
  return { files: files.length, bytes: files.reduce((sum, { memory }) => sum + memory.size, 0) }
}
