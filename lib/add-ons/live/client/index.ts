/**
 * The page's side of a live copy. Each tab has a `Copy` (`mirror.ts`). One tab runs the `Leader`, which writes the
 * server's stream to the `Store`, and pushes mutations from the `Outbox`. `tabs.ts` provides locks and messages between
 * tabs. See `docs/live.md`.
 */
export type { AnyLevel } from '../../../base/any-level.ts'
export type { CopyError } from '../../../base/page/error.ts'
export type { Mutators } from '../format.ts'
export type {
  MutatorDelOptions, MutatorIterator, MutatorPutOptions, MutatorRangeOptions, MutatorReadOptions, MutatorTransaction
} from '../transaction.ts'
export type { Collection, CollectionSnapshot } from './collection.ts'
export { collection } from './collection.ts'
export type { CopyState, CopyStateSnapshot } from './copy-state.ts'
export { copyState } from './copy-state.ts'
export type { Copy, MirrorOptions } from './mirror.ts'
export { mirror, purge } from './mirror.ts'
export type { Mutation, OutboxContents } from './outbox.ts'
export type { CollectionRange } from './range.ts'
export type { CollectionChanges } from './rows.ts'
