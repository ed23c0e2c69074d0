/**
 * The id under which a node writes, and what the node remembers in order to notice that this id was used elsewhere:
 * the rollback of a running virtual machine brings back a writer whose next dots other sites already have.
 * See `spec/exchange.md`, "Rollbacks".
 */
import type { Vector } from './model/vector.ts'

/** A counter that is older than so many steps is not checked. */
const STEPS_MAX = 4096

/** Never stored in the database: a site that is restored or cloned must not use its dots again. */
export interface Writer {
  readonly id: string
  /** Of its last dot. */
  counter: number
  /** The counter after each recent step, oldest first, and whether a delta has had it. No vector can have another. */
  readonly steps: Map<number, boolean>
  /** The highest counter that has been dropped from `steps`. */
  forgotten: number
  /** The highest counter that this node has sent, and then seen in the vector of another site or in a folder. */
  confirmed: number
  /** Counters in the vectors of others that this node has not sent. The next step judges them. */
  readonly unexplained: Set<number>
  /** The site has had other nodes, which send this writer's dots without telling. */
  isShared: boolean
}

/** `'rollback'`: others have a counter that no step here has ended with. `'unsent'`: one that was never sent. */
export type CounterFault = 'rollback' | 'unsent' | null

export function newWriter (id: string, counter = 0): Writer {
  return { id, counter, steps: new Map(), forgotten: 0, confirmed: 0, unexplained: new Set(), isShared: false }
}

/** A writer of an earlier process, whose counter another side has confirmed. */
export function resumedWriter ({ id, counter, isShared }: Pick<Writer, 'id' | 'counter' | 'isShared'>): Writer {
  return { ...newWriter(id, counter), forgotten: counter, confirmed: counter, isShared }
}

/** A step has committed dots up to this counter. */
export function onCommitted (writer: Writer, counter: number): void {
  if (counter === writer.counter) return
  writer.counter = counter
  writer.steps.set(counter, false)
  if (writer.steps.size <= STEPS_MAX) return
  writer.forgotten = writer.steps.keys().next().value as number
  writer.steps.delete(writer.forgotten)
}

/** A delta with this vector is about to leave the node. */
export function onSent ({ id, steps }: Writer, vector: Vector): void {
  const counter = vector.get(id) ?? 0
  if (steps.has(counter)) steps.set(counter, true)
}

/** Another site, or a delta in a folder, has this vector. Returns true if the next step has to judge it. */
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

/** Call it only between commits: another node can send a step's dots before this one hears that it has committed. */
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

/** Only one run gets it. */
export function takeWriter (db: object, name: string): Writer | undefined {
  const writer = idle.get(db)?.get(name)
  idle.get(db)?.delete(name)
  return writer
}
