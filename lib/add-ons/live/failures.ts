import { codes } from '../../base/errors.ts'

/** The only error whose message reaches the page. Its `cause` is reported on the server. */
export class Rejection extends Error {}

/** Errors of the database that the mutation itself causes, so that a retry would meet them again. */
const permanentCodes = new Set<unknown>([
  codes.tooLarge, codes.reservedKey, codes.condition, codes.notANumber, codes.notSupported, codes.keyReused,
  codes.invalidRow, codes.invalidCursor,
  'LEVEL_INVALID_KEY', 'LEVEL_INVALID_VALUE', 'LEVEL_INVALID_PREFIX', 'LEVEL_DECODE_ERROR', 'LEVEL_HOOK_ERROR',
  'LEVEL_ENCODING_NOT_FOUND', 'LEVEL_ENCODING_NOT_SUPPORTED', 'LEVEL_ITERATOR_BUSY', 'LEVEL_ITERATOR_NOT_OPEN'
])

export function codeOf (error: unknown): unknown {
  return (error as { code?: unknown } | null | undefined)?.code
}

/** Whether a retry might succeed. */
export function isTransient (error: unknown): boolean {
  const code = codeOf(error)
  return typeof code === 'string' && code.startsWith('LEVEL_') && !permanentCodes.has(code)
}
