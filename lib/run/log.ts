import type { LogFields } from '../base/log-fields.ts'

/** The supervisor's log. See `docs/reference/logs.md`. */
export interface Log {
  /** Warnings and errors with the same `key`, by default their message, count as repeats. With null, none does. */
  write: (level: 'info' | 'warn' | 'error', message: string, facts: LogFields, key?: string | null) => void
}
