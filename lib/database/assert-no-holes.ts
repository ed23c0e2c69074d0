import { codes, ReplicatorError } from '../base/errors.ts'

/**
 * Throws if a multi-key read returned a sparse array. browser-level omits the keys that it failed to read, which would
 * look absent.
 */
export function assertNoHoles<Values extends readonly unknown[]> (values: Values): Values {
  for (let i = 0; i < values.length; i++) {
    if (values[i] !== undefined || i in values) continue
    throw new ReplicatorError(
      codes.storeFailed,
      'The store could not read all of these keys, and does not say why: it may have lost its connection. ' +
        'Close the database and open it again'
    )
  }
  return values
}
