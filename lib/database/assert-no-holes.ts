import { codes, ReplicatorError } from '../base/errors.ts'

/**
 * `values`: of many keys that a store has read. browser-level also resolves if it could not read some of them, and
 * leaves these out: they would be taken for absent.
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
