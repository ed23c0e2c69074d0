import { fixedLimits } from '../../../lib/config/limits.ts'

type Limits = Partial<Record<keyof typeof fixedLimits, number>>

const released: Limits = {}

/** What a run with few and small writes reaches. There are never as many members as origins. */
export const smallLimits: Limits = {
  origins: 8,
  windowWrites: 3,
  windowBytes: 2000,
  observerWindowWrites: 2,
  observerWindowBytes: 1000,
  submitBytes: 1000,
  groupBytes: 2000,
  tailBytes: 10_000,
  applyBytes: 3000,
  deferredBytes: 2000,
  readTicks: 0,
  recentBytes: 20_000,
  changedKeys: 30
}

/** Sets limits that are no options, for the nodes that start from now on; all others are as they were released. */
export function setFixedLimits (limits: Limits): void {
  for (const [name, value] of Object.entries({ ...released, ...limits }) as Array<[keyof typeof fixedLimits, number]>) {
    released[name] ??= fixedLimits[name].value
    Object.assign(fixedLimits[name], { value })
  }
}
