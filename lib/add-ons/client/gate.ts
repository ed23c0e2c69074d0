import type { Gate, StoreGate, WriteGate } from '../../database/gate.ts'

const nothing = async (): Promise<void> => {}

/** A client has no storage. The node decides when a read may be served, so none waits here. */
const noStore: StoreGate = {
  passes: true,
  assertComplete () {},
  unapplied: () => [],
  onSnapshot () {},
  waitForStore: () => null,
  lookUp: () => null,
  lookUpRange: () => null,
  waitForKeys: () => null,
  waitForHashes: () => null,
  waitForRange: () => null,
  waitToClear: () => null,
  onStoreOpening: nothing,
  onStoreOpen: nothing,
  onStoreUnopened: nothing,
  onStoreClosing: nothing
}

/** Extends `writes` to a full `Gate`, in place so that its getters survive. */
export function clientGate (writes: Omit<WriteGate, 'warn'>, log: (warning: string) => void): Gate {
  const warned = new Set<string>()
  const warn = (warning: string): void => {
    if (!warned.has(warning)) log(warning)
    warned.add(warning)
  }
  return Object.assign(writes, noStore, { warn })
}
