/** Commits a write of a restore only while that restore holds its lock. */
type FencedWrite = (body: Uint8Array, idempotencyKey: string) => Promise<void>

/** The part of `replicator/unfinished-restore.ts` that a node uses. */
export interface RestoreGuard {
  /** Defined if the current call belongs to a restore of this process, which is never refused. */
  readonly caller: { readonly fence: FencedWrite | null } | undefined
  /** See `WriteCall.isRefusedAt`. */
  readonly refusesWrite: (body: Uint8Array, position: number) => boolean
  /** The error if the current call must not read the data, because they are only a part of a restore. */
  readonly refusal: Error | null
  /** Throws `refusal`, if there is one. */
  readonly assertFinished: () => void
  /** Called before the core exists. Returns null if there is nothing to wait for. */
  prepare (): Promise<void> | null
}
