import type { Gate } from '../../database/gate.ts'
import { ignoredOptionWarning } from '../../database/write-options.ts'

/** What a client does for the calls that `intercept()` hands on. */
export type GateHost =
  Pick<Gate, 'write' | 'transact' | 'age' | 'onCloseCalled' | 'drained' | 'onCloseSettled' | 'onClosing'>

/** The `Gate` of a client. The node decides when a read may be served, so none waits here. */
export function clientGate (host: GateHost, warn: (warning: string) => void): Gate {
  const warned = new Set<string>()
  const nothing = async (): Promise<void> => {}
  return {
    passes: true,
    write: host.write,
    transact: host.transact,
    get age () { return host.age },
    onUnknownOption (option) {
      if (!warned.has(option)) warn(ignoredOptionWarning(option))
      warned.add(option)
    },
    assertComplete () {},
    unapplied: () => [],
    onSnapshot () {},
    waitForStore: () => null,
    lookUp: () => null,
    lookUpRange: () => null,
    waitForKeys: () => null,
    waitForRange: () => null,
    onStoreOpening: nothing,
    onStoreOpen: nothing,
    onStoreUnopened: nothing,
    onCloseCalled: host.onCloseCalled,
    get drained () { return host.drained },
    onCloseSettled: host.onCloseSettled,
    onClosing: host.onClosing,
    onStoreClosing: nothing
  }
}
