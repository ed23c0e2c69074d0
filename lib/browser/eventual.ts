import { codes, ReplicatorError } from '../base/errors.ts'

/** A stub for the main entry point, so that only pages that import the real class bundle it. */
export class EventualReplicator {
  constructor () {
    throw new ReplicatorError(
      codes.notSupported,
      "For eventual consistency in a browser, import Replicator from 'quorum-level/eventual'"
    )
  }
}
