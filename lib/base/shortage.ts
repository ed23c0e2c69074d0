/** LevelDB reports only the text of `strerror()`: that of glibc and macOS, or that of musl. */
const LEVELDB_SHORTAGE = /^IO error: .*: (Too many open files( in system)?|No file descriptors available)$/
/** Calls that change nothing if they fail. */
const HARMLESS_CALLS = /^(open|scandir|stat|read|listen)$/

/**
 * Whether this error, or one of its causes, says that the system lacked descriptors or kernel memory for a call that
 * then did nothing. That passes, and says nothing about the data. A failed write or fsync is never a shortage.
 */
export function isShortage (error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const { code, syscall = '' } = error as { code?: unknown, syscall?: string }
  if (code === 'EMFILE' || code === 'ENFILE') return true
  if (code === 'ENOMEM' || code === 'ENOBUFS' || code === 'EAGAIN') return HARMLESS_CALLS.test(syscall)
  return LEVELDB_SHORTAGE.test(error.message) || isShortage(error.cause)
}
