/** Links and disks with a throughput, on which each transfer queues behind the earlier ones. */
import { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import type { SimLevel } from '../../../lib/tools/sim/level.ts'
import type { SimProcess } from '../../../lib/tools/sim/process.ts'

export const BYTES_PER_MBIT_MS = 125

export interface Link {
  readonly mbit: number
  readonly oneWayMs: number
  /** Links that name the same queue share their bandwidth. */
  readonly queue: string
}

/** `linkOf` is asked for each frame, so links may change at any time. */
export function shapeLinks ({ fabric, world }: SimCluster, linkOf: (from: string, to: string) => Link): void {
  const freeAt = new Map<string, number>()
  fabric.bandwidth = (from, to) => linkOf(from, to).mbit * BYTES_PER_MBIT_MS
  fabric.delay = (from, to, bytes) => {
    const { mbit, oneWayMs, queue } = linkOf(from, to)
    const sentAt = Math.max(freeAt.get(queue) ?? 0, world.now) + bytes / (mbit * BYTES_PER_MBIT_MS)
    freeAt.set(queue, sentAt)
    return sentAt - world.now + fabric.random.skewed(oneWayMs, 1.1 * oneWayMs)
  }
}

export interface DiskLimits {
  readonly megabytesPerSecond: number
  readonly fsyncMs: number
}

/** From the machine's next start on, its store and its log files share one disk. Without limits, that adds no delay. */
export function shapeDisk ({ world }: SimCluster, machine: SimMachine, limitsOf: () => DiskLimits | null): void {
  let freeAt = 0

  async function wait (process: SimProcess, bytes: number, isSynced: boolean): Promise<void> {
    const limits = limitsOf()
    if (limits === null) return
    freeAt = Math.max(freeAt, world.now) + bytes / limits.megabytesPerSecond / 1000
    await new Promise<void>(resolve => { process.schedule(freeAt - world.now + (isSynced ? limits.fsyncMs : 0), 'a slow disk', resolve) })
  }

  function throttle (db: SimLevel, process: SimProcess): void {
    const { files } = db
    const [batch, open] = [db._batch.bind(db), files.open.bind(files)]
    // LevelDB writes one batch after the other.
    let turn = Promise.resolve()
    db._batch = async (operations, options: { sync?: boolean }) => {
      const bytes = operations.reduce((sum, op) => sum + op.key.length + (op.type === 'put' ? op.value.length : 0), 0)
      await (turn = turn.then(() => wait(process, bytes, options.sync === true)))
      await batch(operations, options)
    }
    files.open = async name => {
      const file = await open(name)
      return {
        ...file,
        async write (chunks, position) {
          await wait(process, chunks.reduce((sum, { length }) => sum + length, 0), true)
          await file.write(chunks, position)
        }
      }
    }
    Object.defineProperty(db, 'files', { value: files })
  }

  machine.program = new Proxy(machine.program ?? DatabaseReplicator, {
    construct (Program, args) {
      throttle(machine.db, machine.process)
      return Reflect.construct(Program, args)
    }
  })
}
