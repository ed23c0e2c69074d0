/** Chooses the moments of a recording at which the power fails, and works out what the disks have then. */
import type { Random } from '../support/check/random.ts'
import type { Disks, Write } from './disks.ts'
import type { Heads } from './model.ts'
import type { Event } from './recording.ts'
import type { Step } from './scenarios.ts'

/** What a drive keeps of the writes that it has not flushed. The guest's page cache is lost in any case. */
export const KEPT = ['all', 'none', 'pages', 'sectors'] as const
export type Kept = typeof KEPT[number]

export interface Moment {
  /** The power fails before this event. */
  readonly index: number
  readonly step: Step
  readonly acked: Heads
  readonly archived: Heads | undefined
  /** Where the gaps begin that the archive has reported. */
  readonly gaps: readonly number[]
  /** The id that `adopt` has printed. */
  readonly cluster: string | undefined
}

/**
 * Takes the cuts that the guest has asked for, and fills up to `count` from each step in turn. The candidates are just
 * before a flush ends, when most is at stake, and just after a step's first acknowledgement.
 */
export function chooseMoments (events: readonly Event[], count: number, random: Random, cutIn?: readonly Step[]): Set<number> {
  const chosen = new Set<number>()
  const steps: number[][] = []
  let candidates: number[] = []
  let hasAck = false
  for (const [index, event] of events.entries()) {
    if (event.type === 'step') {
      candidates = []
      hasAck = false
      if (event.step !== 'none' && cutIn?.includes(event.step) !== false) steps.push(candidates)
    }
    if (event.type === 'cut') chosen.add(index)
    if (event.type === 'flush') candidates.push(index)
    if (event.type === 'ack' && !hasAck) {
      candidates.push(index + 1)
      hasAck = true
    }
  }
  const samples = steps.map(indexes => random.sample(indexes, count))
  for (let round = 0; round < count; round++) {
    for (const index of samples.flatMap(sample => sample[round] ?? [])) if (chosen.size < count) chosen.add(index)
  }
  return chosen
}

/** Puts the flushed writes onto the disks, and pauses at each chosen moment. `earlier` was acknowledged before the recording. */
export function * replay (
  events: readonly Event[], chosen: ReadonlySet<number>, disks: Disks, earlier: Heads
): Generator<{ moment: Moment, unflushed: Write[] }> {
  const acked = { ...earlier }
  const unflushed = new Map<number, Write>()
  let step: Step = 'none'
  let archived: Heads | undefined
  let gaps: number[] = []
  let cluster: string | undefined
  for (const [index, event] of events.entries()) {
    if (chosen.has(index)) yield { moment: { index, step, acked: { ...acked }, archived, gaps, cluster }, unflushed: [...unflushed.values()] }
    if (event.type === 'step') step = event.step
    if (event.type === 'ack') acked[event.writer] = event.batch
    if (event.type === 'archived') archived = event.heads
    if (event.type === 'gap') gaps = [...gaps, event.from]
    if (event.type === 'adopted') cluster = event.cluster
    if (event.type === 'write') unflushed.set(index, event.write)
    if (event.type !== 'flush') continue
    for (const [at, write] of unflushed) {
      if (write.disk !== event.disk || at >= event.began) continue
      disks.write(write)
      unflushed.delete(at)
    }
  }
}

export function survivors (unflushed: readonly Write[], kept: Kept, random: Random): readonly Write[] {
  switch (kept) {
    case 'all': return unflushed
    case 'none': return []
    case 'pages': return unflushed.flatMap(write => split(write, 4096)).filter(() => random.next() < 0.6)
    case 'sectors': return unflushed.flatMap(write => split(write, 512)).filter(() => random.next() < 0.8)
  }
}

function split ({ disk, offset, data }: Write, size: number): Write[] {
  const length = Math.ceil(data.length / size)
  return Array.from({ length }, (_, i) => ({ disk, offset: offset + i * size, data: data.subarray(i * size, (i + 1) * size) }))
}
