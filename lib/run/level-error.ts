/** The errors that the program gets. Any other error of a call ends the program. */

/** An error that LevelDB would give the program. */
export class LevelError extends Error {
  readonly code: string | undefined

  constructor (message: string, code?: string) {
    super(message)
    this.code = code
  }
}

/**
 * The error of a call that LevelDB might take, but that cannot be replicated. The program's callers may have chosen its
 * name or size, so it must not end the program. It is logged too, because many programs ignore errors.
 */
export class Refusal extends LevelError {}

/** The file system's errors that a name can cause, with the texts that LevelDB gives for them. */
const NAME_ERRORS = new Map<unknown, string>(Object.entries({
  EACCES: 'Permission denied',
  EEXIST: 'Not a directory',
  EILSEQ: 'Illegal byte sequence',
  EINVAL: 'Invalid argument',
  EISDIR: 'Is a directory',
  ELOOP: 'Too many levels of symbolic links',
  ENAMETOOLONG: 'File name too long',
  ENOENT: 'No such file or directory',
  ENOTDIR: 'Not a directory'
}))

/** Undefined if the error is not the fault of a name. */
export function nameErrorOf (error: unknown): string | undefined {
  return NAME_ERRORS.get((error as NodeJS.ErrnoException).code)
}
