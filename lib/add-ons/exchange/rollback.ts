/** Recovers after a running machine was rolled back. See `spec/exchange.md`, "Rollbacks". */
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { StepDraft, Slot } from './draft.ts'
import { decodeValue } from './model/records.ts'
import type { Vector } from './model/vector.ts'
import { sameDot, union } from './model/vector.ts'
import type { Writer } from './writer.ts'

/** A retired writer's dots that may identify different versions at other sites. */
export interface ReusedDots {
  readonly writer: string
  /** The reused dots lie above this counter. */
  readonly confirmed: number
  readonly last: number
  /** Versions up to this counter already have new dots. */
  readonly done: number
}

/** Returns the writer's unconfirmed dots; null if there are none, or other nodes may have sent them. */
export function reusedBy ({ id, confirmed, counter, isShared }: Writer): ReusedDots | null {
  return isShared || confirmed === counter ? null : { writer: id, confirmed, last: counter, done: confirmed }
}

/**
 * Gives new dots to the next batch of affected versions, and returns the remaining work. The last step removes the
 * reused dots from the vector, so that the site fetches other sites' versions with those dots.
 */
export async function replaceDots (draft: StepDraft, reused: ReusedDots): Promise<ReusedDots | null> {
  const { head, snapshot, author, scope: { keys, batchKeys } } = draft
  const { writer, confirmed, last } = reused
  // The site was reset meanwhile.
  if (head.vector.get(writer) !== last) return null
  const [from, to] = [keys.value({ writer, counter: reused.done + 1 }), keys.value({ writer, counter: last + 1 })]
  const { entries, isEnd } = await snapshot.entries([from, to], batchKeys)
  const found = entries.map(([record, bytes]) => ({ counter: keys.counterOfValue(record), ...decodeValue(bytes) }))
  const slots = await draft.load(found.map(({ key }) => key))
  let { done } = reused
  for (const [i, { counter, key, value }] of found.entries()) {
    if (!draft.take(draft.costOf(key, value.length))) return { ...reused, done }
    const [slot, dot] = [slots[i] as Slot, author.newDot()]
    const versions = slot.row.versions.map(each => sameDot(each, { writer, counter }) ? { ...each, ...dot } : each)
    // Dots break ties between concurrent versions, so the winner may change.
    draft.update(slot, { ...slot.row, versions, isPending: slot.row.isPending || versions.length > 1 }, { dot, value })
    done = counter
  }
  if (!isEnd) return { ...reused, done }

  head.vector = lowered(head.vector, writer, confirmed)
  if ((head.horizon.get(writer) ?? 0) > confirmed) {
    // Add a new dot to the horizon in place of the garbage-collected tombstones, so that other sites still get a full
    // delta.
    const dot = author.newDot()
    head.horizon = union(lowered(head.horizon, writer, confirmed), new Map([[dot.writer, dot.counter]]))
  }
  draft.isDirty = true
  return null
}

function lowered (vector: Vector, writer: string, counter: number): Vector {
  const result = new Map(vector)
  if (counter === 0) result.delete(writer)
  else result.set(writer, counter)
  return result
}

const SEE = 'see "A rolled-back machine" in docs/reference/exchange.md'

export function rollbackError (name: string, { id, isShared }: Writer): ReplicatorError {
  const outcome = isShared
    ? 'Sites may differ in what it has written since'
    : 'The site sends its unconfirmed writes again, and fetches the others'
  const message = `Another site of the exchange ${JSON.stringify(name)} has writes of this node's writer ${id} that ` +
    'this node has not made: its machine was rolled back or cloned while it ran. It has a new writer. ' +
    `${outcome}: ${SEE}`
  return new ReplicatorError(codes.exchangeRolledBack, message)
}

export function unsentWarning (name: string, { id }: Writer): string {
  return `Another site of the exchange ${JSON.stringify(name)} has writes of this node's writer ${id} that this node ` +
    'has not sent. That is harmless if a copy of its database has sent them. If its machine was rolled back while it ' +
    `ran, the sites differ: ${SEE}`
}
