/** LevelDB reports only the text of `strerror()`: that of glibc and macOS, or that of musl. */
const LEVELDB_SHORTAGE = /^IO error: .*: (Too many open files( in system)?|No file descriptors available)$/
/** Calls that change nothing if they fail. */
const HARMLESS_CALLS = /^(open|scandir|stat|read|listen)$/

/**
 * Whether the error, or a cause, is a transient lack of descriptors or kernel memory, in a call that had no effect.
 * Such an error does not indicate damage. A failed write or fsync never counts.
 */
export function isShortage (error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, syscall = '' } = error as { code?: unknown, syscall?: string }
  if (code === 'EMFILE' || code === 'ENFILE') return true
  if (code === 'ENOMEM' || code === 'ENOBUFS' || code === 'EAGAIN') return HARMLESS_CALLS.test(syscall)
  return LEVELDB_SHORTAGE.test(error.message) || isShortage(error.cause)
}

/** The texts of `ENOSPC` and `EDQUOT`, which differ between glibc, macOS and musl, and those of Windows. */
const LEVELDB_FULL =
  /^IO error: .*: (No space left on device|(Dis[ck] q|Q)uota exceeded|There is not enough space on the disk\.\s*)$/

/**
 * Whether this error, or one of its causes, says that a full disk or a quota has refused a write. Unlike a call in a
 * shortage, that write may have happened in part. A failed fsync does not count: nobody knows what the disk holds then.
 */
export function isFullDisk (error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, syscall } = error as { code?: unknown, syscall?: string }
  if (syscall !== undefined) return (code === 'ENOSPC' || code === 'EDQUOT') && !syscall.endsWith('sync')
  return LEVELDB_FULL.test(error.message) || isFullDisk(error.cause)
}
