/**
 * The differences between the last release and the working tree that correct a wrong result, or that the changelog
 * announces as a break.
 * An entry that no longer occurs fails the check, so both lists are emptied when a release is pinned.
 */
import type { Difference } from './compare.ts'
import type { Change } from './interfaces/observations.ts'

export interface Accepted {
  /** The wrong result of the last release. */
  readonly corrects: string
  /** Matches the code of the step. */
  readonly step: RegExp
  /** The parts of the step that may differ. */
  readonly parts: readonly string[]
  /** True only if the release has that wrong result, and the working tree has the right one. */
  readonly when: (difference: Difference) => boolean
}

export const accepted: readonly Accepted[] = []

/** The same for commands, routes, events and defaults. */
export interface AcceptedChange {
  /** The wrong result of the last release. */
  readonly corrects: string
  /** Matches the command line, the request, the step or the type of options. */
  readonly subject: RegExp
  /** The parts that may differ, such as `.code` or `.reply[0].written`. */
  readonly parts: readonly string[]
  /** True only if the release has that wrong result, and the working tree has the right one. */
  readonly when: (change: Change) => boolean
}

export const acceptedChanges: Record<'commands' | 'routes' | 'events' | 'defaults', readonly AcceptedChange[]> = {
  commands: [],
  routes: [],
  events: [],
  defaults: []
}

export function isAcceptedBy ({ step, parts, when }: Accepted, difference: Difference): boolean {
  return step.test(difference.code) && parts.includes(difference.part) && when(difference)
}
