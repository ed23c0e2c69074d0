import { codes, ReplicatorError } from '../base/errors.ts'
import type * as discovery from '../net/links/discovery.ts'

/** Finds no peers: pages cannot look up names. */
export class Discovery implements Pick<discovery.Discovery, keyof discovery.Discovery> {
  readonly missing: string[] = []
  readonly unanswered = 0
  readonly start: () => void

  constructor (...[,, names, { onError }]: ConstructorParameters<typeof discovery.Discovery>) {
    this.start = () => {
      if (names.length > 0) {
        onError(
          new ReplicatorError(
            codes.notSupported,
            "There is no DNS in a browser: the option 'peers' can have no entries with dns or srv here, " +
              "and a 'transport' gets each host as it is"
          )
        )
      }
    }
  }

  refresh (): void {}
  stop (): void {}
}
