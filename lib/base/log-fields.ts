/** The fields of a line in a structured log, beside its message. `docs/reference/logs.md` lists the events. */
export interface LogFields {
  readonly event: string
  readonly [field: string]: unknown
}

/**
 * A logger that has this property gets the fields of a notice as a second argument. Other loggers get only the text,
 * because `console` would print the fields, too.
 */
export const TAKES_FIELDS = Symbol('fields')
