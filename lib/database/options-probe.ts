import { AbstractLevel } from 'abstract-level'

/** The number of probing writes whose options arrived uncopied; undefined before the probe. */
let arrived: number | undefined

/**
 * Checks once whether abstract-level passes a batch's options to `_batch()` without copying them, which it does not
 * promise. A copy would lose the non-enumerable properties that carry a write's conditions and transaction.
 */
export function probeOptions (): void {
  if (arrived !== undefined) return
  arrived = 0
  const options = {}
  const db = new (AbstractLevel as any)({ encodings: { utf8: true } })
  db._batch = async (_: unknown, given: object) => { if (given === options) arrived!++ }
  const sublevel = db.sublevel('a')
  void sublevel.batch([{ type: 'del', key: 'a' }], options).then(() => sublevel.batch().del('a').write(options))
}

/** False until the probe has succeeded, which takes a few microtasks. */
export function keepsOptions (): boolean {
  return arrived === 2
}
