import type { ErrorCode } from '../errors.ts'

/** An error of the live client. `status` is set if an HTTP response caused it. */
export type CopyError = Error & { readonly code?: string, readonly status?: number }

/** Not a `ReplicatorError`: that class and its table of codes would be a tenth of the live client. */
export function errorOf (code: ErrorCode, message: string, cause?: unknown): CopyError {
  return Object.assign(new Error(message, cause === undefined ? {} : { cause }), { code })
}

/**
 * Replaces a DOMException's numeric `code`, and its quota message, which Chromium leaves empty. Keeps its class and
 * `name`.
 */
export function withStoreCode (error: unknown): unknown {
  if (!(error instanceof DOMException)) return error
  if (error.name === 'QuotaExceededError') {
    const value = 'The site is over its storage quota: free some space, and reload'
    Object.defineProperty(error, 'message', { value, configurable: true })
  }
  return Object.defineProperty(error, 'code', { value: 'LEVEL_STORE_FAILED' satisfies ErrorCode, configurable: true })
}
