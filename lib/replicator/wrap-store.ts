/** Stacks a replicator's wrappers on its database. "A read" in `spec/architecture.md` draws the stack. */
import type { AnyLevel } from '../base/any-level.ts'
import type { Environment } from '../base/env.ts'
import type { LogFields } from '../base/log-fields.ts'
import { nextTurnOf } from '../base/wait.ts'
import type { Settings } from '../config/options.ts'
import { ExpiredKeys } from '../database/expired-keys.ts'
import type { Interception, InterceptOptions } from '../database/intercept.ts'
import { intercept } from '../database/intercept.ts'
import type { AutopilotHost } from './autopilot/autopilot.ts'
import { Autopilot, needsAutopilot } from './autopilot/autopilot.ts'
import type { Internals } from './internals.ts'
import type { Restarter } from './life/restarter.ts'
import type { RestarterHost } from './life/shortage-restarter.ts'
import type { NodeGate } from './node-gate.ts'
import type { NodeReadCache } from './read-cache/read-cache.ts'
import type { GuardRegistration } from './split-keys/registration.ts'
import type { ImageSupport } from './system-internals.ts'

export interface StoreHost extends Required<Pick<InterceptOptions, 'settle' | 'onReadError' | 'open'>> {
  readonly env: Environment
  readonly internals: Internals
  readonly autopilotHost: AutopilotHost
  readonly restarterHost: Omit<RestarterHost, 'autopilot'>
  /** Autopilot changes some settings, so the gate gets them as an argument. */
  makeGate (settings: Settings): NodeGate
  /** Returns a function that logs warnings under `event`. */
  warner (event: string): (message: string, fields?: LogFields) => void
}

export interface WrappedStore {
  readonly settings: Settings
  readonly cache: NodeReadCache | undefined
  readonly images: ImageSupport | undefined
  readonly splitKeys: GuardRegistration | null | undefined
  readonly autopilot: Autopilot | null
  readonly restarter: Restarter | null
  readonly gate: NodeGate
  readonly interception: Interception
  /** Removes the wrappers, from the top down. */
  unwrap (): void
}

/**
 * Each step replaces methods of `db`, and calls the ones that it has found there. So the first step lies next to the
 * storage, and the last next to the program. If a step throws, the earlier ones are undone.
 */
export function wrapStore (db: AnyLevel, given: Settings, host: StoreHost): WrappedStore {
  const { internals, onReadError, settle, open } = host
  const wrappers: Array<{ uninstall (): void } | null | undefined> = []
  const unwrap = (): void => {
    for (const wrapper of wrappers.splice(0).reverse()) wrapper?.uninstall()
  }
  try {
    // These two wrap nothing here. They need a plain LevelDB, which they recognise by its untouched methods.
    const cache = internals.readCache?.(db, given.cacheBytes)
    const imageHost = { interception: () => interception, reopener: () => restarter?.reopener }
    const images = internals.images?.(db, given, imageHost, host.warner('image'))

    // 1. The split-key guard corrects LevelDB's own reads.
    const splitKeys = internals.splitKeys?.(db, { warn: host.warner('storage'), onReadError })
    wrappers.push(splitKeys)

    // 2. Autopilot follows the opening and closing of the storage, whose data it may set aside.
    const autopilot = needsAutopilot(db, given, internals) ? new Autopilot(given, host.autopilotHost) : null
    wrappers.push(autopilot)
    const settings = autopilot?.settings ?? given

    // 3. The restarter's reopener, which it shares with autopilot, keeps reads away from a closed storage.
    const restarter: Restarter | null = internals.restarter?.({ ...host.restarterHost, autopilot }) ?? autopilot
    wrappers.push(restarter?.reopener)

    // 4. The interception adds the report of read errors, the cache, the filter of expired keys, and the gate.
    const gate = host.makeGate(settings)
    const interception: Interception = intercept(db, gate, {
      keyBytesMax: settings.keyBytesMax,
      valueBytesMax: settings.valueBytesMax,
      writeBytesMax: settings.writeBytesMax,
      onReadError,
      cache,
      expired: store => new ExpiredKeys(gate, store),
      makeRoom: images?.makeRoom,
      nextTurn: () => nextTurnOf(host.env),
      settle,
      open
    })
    wrappers.push(interception)
    return { settings, cache, images, splitKeys, autopilot, restarter, gate, interception, unwrap }
  } catch (error) {
    unwrap()
    throw error
  }
}
