// Compiled by `types.test.ts`, never run, beside the source of each release: what that gives to a program, this version gives,
// too. Fields, methods and options may come; none may go, take less than before, or have a value that no program expects.
import type { MemoryLevel } from 'memory-level'
import type * as released from 'released'
import type * as current from '../../../index.ts'

type Database = MemoryLevel<string, string>
type Primitive = string | number | boolean | bigint | symbol | null | undefined

/**
 * What a program sees of a type: without what is private, the methods of abstract-level, and what simulated networks and disks are
 * made of. New codes, events, and kinds of events in a trace may come. So may a `consistency`, which a simulated cluster
 * gives back only to a program that has passed it.
 */
export type Seen<T> =
  [T] extends [never] ? never
    : 0 extends 1 & T ? any
      : [T] extends [keyof current.ReplicatorEvents] ? 'an event'
          : T extends current.ErrorCode ? 'a code'
            : T extends Primitive | Uint8Array ? T
              : T extends { at: number, event: infer E } ? E extends released.TraceEvent['event'] ? { [K in keyof T]: Seen<T[K]> } : never
                : T extends (...args: infer A extends unknown[]) => infer R ? (...args: { [I in keyof A]: Seen<A[I]> }) => Seen<R>
                  : T extends { onLive: unknown } | { peer: unknown, send: unknown } | { sectors: unknown } | { supports: unknown } ? 'a part'
                    // The generic methods of these would hide what they contain.
                    : T extends Promise<infer V> ? { resolves: Seen<V> }
                      : T extends AsyncIterable<infer V> ? { yields: Seen<V> }
                        // A mutator's `tx` has methods that only mocks may leave out: `test/types/released` calls them.
                        : T extends { del: unknown, reject: unknown } ? { [K in keyof T]-?: Seen<T[K]> }
                          // The symbols that mark an error are not exported.
                          : T extends Error ? { [K in keyof T as Exclude<K, symbol>]: Seen<T[K]> }
                            : { [K in keyof T]: K extends 'consistency' ? Exclude<T[K], 'eventual'> : Seen<T[K]> }

/** What a program is given. */
export type Gives<Old, New extends Old> = [Old, New]
/** What it passes. */
export type Takes<Old extends New, New> = [Old, New]

/** `Parameters` and `ReturnType` of any export. Like those, they see only the last overload. */
export type ParametersOf<T> = T extends (...args: infer A) => unknown ? A : T extends abstract new (...args: infer A) => unknown ? A : []
export type ResultOf<T> = T extends (...args: any) => infer R ? R : T extends abstract new (...args: any) => infer R ? R : undefined

/** The static members of a function or class, or all of a constant. */
export type MembersOf<T> = { [K in keyof T]: T[K] }

/** An instance of a class with private members, which no program can imitate. */
type IsInstance<T> = MembersOf<T> extends T ? false : true
/** The parameters `A`, without those that are instances in `B` too: their classes may gain methods. */
export type Imitable<A, B> = {
  [I in keyof A]: I extends keyof B ? [IsInstance<A[I]>, IsInstance<B[I]>] extends [true, true] ? unknown : A[I] : A[I]
}

export type Codes = Takes<released.ErrorCode, current.ErrorCode>
export type Options = Takes<released.ReplicatorOptions, current.ReplicatorOptions>
export type OfWrites = Takes<released.WriteOptions, current.WriteOptions>
export type Events = Gives<Seen<released.ReplicatorEvents>, Seen<current.ReplicatorEvents>>
export type Stats = Gives<Seen<released.ReplicatorStats>, Seen<current.ReplicatorStats>>
export type Methods = Gives<Seen<released.DatabaseReplicator<Database>>, Seen<current.DatabaseReplicator<Database>>>
export type Errors = Gives<Seen<released.ReplicatorError>, Seen<current.ReplicatorError>>
