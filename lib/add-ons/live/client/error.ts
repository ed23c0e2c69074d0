import type { ErrorCode } from '../../../base/errors.ts'

/** `status`: of the HTTP response, if that is the cause. */
export type CopyError = Error & { readonly code?: string, readonly status?: number }

/** Not a `ReplicatorError`: that class and its table of codes would be a tenth of the client. */
export function errorOf (code: ErrorCode, message: string, cause?: unknown): CopyError {
  return Object.assign(new Error(message, cause === undefined ? {} : { cause }), { code })
}
