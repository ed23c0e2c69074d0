import { codes, ReplicatorError } from '../base/errors.ts'

/** Takes its place in the main entry point, so that only the pages that use it pay for it. */
export class EventualReplicator {
  constructor () {
    throw new ReplicatorError(
      codes.notSupported,
      "For eventual consistency in a browser, import Replicator from 'quorum-level/eventual'"
    )
  }
}
