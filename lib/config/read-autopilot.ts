// In a browser, `lib/browser/read-autopilot.ts` takes the place of this file.
import { integer, optional, optionsOf } from '../base/options.ts'
import { AUTOPILOT_VERSION } from '../core/model/autopilot.ts'
import { fixedLimits } from './limits.ts'
import type { AutopilotOptions, ReplicatorOptions, Settings } from './options.ts'

const readAutopilot = optionsOf<AutopilotOptions>()({
  // Leaves room for a node that joins before another leaves.
  members: integer({ min: 3, max: fixedLimits.members.value - 1 }),
  deadAfterMs: optional(integer({ min: 1 }), 600_000)
})

/** Adds the option `autopilot` to the settings of the other options, with what it implies. */
export function withAutopilot (settings: Settings, options: ReplicatorOptions): Settings {
  const { autopilot } = options
  if (typeof autopilot !== 'object' || autopilot === null || Array.isArray(autopilot)) {
    throw new TypeError("The option 'autopilot' must be an object, like { members: 3 }")
  }
  const { members, deadAfterMs } = readAutopilot(autopilot)
  if (settings.name === '') {
    throw new TypeError("The option 'autopilot' needs the option 'name': it identifies a node that rejoins")
  }
  for (const option of ['founders', 'replaces', 'overwrite', 'minConsensus'] as const) {
    if (options[option] !== undefined) throw new TypeError(`Leave the option '${option}' out: 'autopilot' decides that`)
  }
  if (settings.role !== 'member' || settings.consistency === 'eventual') {
    throw new TypeError("The option 'autopilot' is for members: not for a witness, an observer or an eventual node")
  }
  if (settings.level < AUTOPILOT_VERSION) {
    throw new TypeError(`The option 'autopilot' needs a 'level' of at least ${AUTOPILOT_VERSION}, or none`)
  }
  return {
    ...settings,
    autopilot: { members, deadAfterMs, expulsions: [] },
    minConsensus: Math.floor(members / 2),
    founders: members,
    mayFound: settings.cluster === '',
    awaitsPort: true
  }
}
