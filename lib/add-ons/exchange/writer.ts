/**
 * A writer is the id under which a node creates versions. Its recent counters are tracked to detect the rollback of a
 * running virtual machine, which would reuse dots that other sites already have. See `spec/exchange.md`, "Rollbacks".
 */
import type { Vector } from './model/vector.ts'

/** Counters older than this many steps are not checked. */
const STEPS_MAX = 4096

/** Never stored in the database: a site that is restored or cloned must not use its dots again. */
export interface Writer {
  readonly id: string
  /** The counter of the writer's last dot. */
  counter: number
  /**
   * Maps each recent step's final counter to whether it was sent, oldest first. Vectors only contain final counters.
   */
  readonly steps: Map<number, boolean>
  /** The highest counter that has been dropped from `steps`. */
  forgotten: number
  /** The highest counter that this node has sent, and then seen in the vector of another site or in a folder. */
  confirmed: number
  /** Counters seen in remote vectors that this node never sent. The next step checks them. */
  readonly unexplained: Set<number>
  /** Whether the site has had other nodes, which can send this writer's dots unnoticed. */
  isShared: boolean
}

/** Why a remote counter is suspect: no local step ended with it (`'rollback'`), or it was never sent (`'unsent'`). */
export type CounterFault = 'rollback' | 'unsent' | null

export function newWriter (id: string, counter = 0): Writer {
  return { id, counter, steps: new Map(), forgotten: 0, confirmed: 0, unexplained: new Set(), isShared: false }
}

/** A writer of an earlier process, whose counter another side has confirmed. */
export function resumedWriter ({ id, counter, isShared }: Pick<Writer, 'id' | 'counter' | 'isShared'>): Writer {
  return { ...newWriter(id, counter), forgotten: counter, confirmed: counter, isShared }
}

export function onCommitted (writer: Writer, counter: number): void {
  if (counter === writer.counter) return
  writer.counter = counter
  writer.steps.set(counter, false)
  if (writer.steps.size <= STEPS_MAX) return
  writer.forgotten = writer.steps.keys().next().value as number
  writer.steps.delete(writer.forgotten)
}

/** Call before sending a delta with this vector. */
export function onSent ({ id, steps }: Writer, vector: Vector): void {
  const counter = vector.get(id) ?? 0
  if (steps.has(counter)) steps.set(counter, true)
}

/** Records a remote vector. Returns true if the next step must check it for a rollback. */
export function onObserved (writer: Writer, vector: Vector): boolean {
  const counter = vector.get(writer.id) ?? 0
  const wasSent = writer.steps.get(counter)
  if (counter <= writer.forgotten || writer.unexplained.has(counter)) return false
  if (wasSent === true || (wasSent === false && writer.isShared)) {
    writer.confirmed = Math.max(writer.confirmed, counter)
    return false
  }
  writer.unexplained.add(counter)
  return true
}

/**
 * Checks the unexplained counters. Call it only between commits, because another node can send a step's dots before
 * this node learns that the step committed.
 */
export function detectRollback ({ steps, unexplained, isShared }: Writer): CounterFault {
  if (unexplained.size === 0) return null
  if ([...unexplained].some(counter => !steps.has(counter))) return 'rollback'
  if (!isShared) return 'unsent'
  unexplained.clear()
  return null
}

const idle = new WeakMap<object, Map<string, Writer>>()

/** Leaves a writer to the next run of an exchange on this database object. */
export function leaveWriter (db: object, name: string, writer: Writer): void {
  idle.set(db, (idle.get(db) ?? new Map<string, Writer>()).set(name, writer))
}

/** Removes and returns the previous run's writer, so that only one run uses it. */
export function takeWriter (db: object, name: string): Writer | undefined {
  const writer = idle.get(db)?.get(name)
  idle.get(db)?.delete(name)
  return writer
}
