/** A job is a scenario on a file system, with the number of its cuts. */
import type { Scenario } from './scenarios.ts'
import { scenarioNamed } from './scenarios.ts'

export interface Job {
  readonly fileSystem: 'ext4' | 'xfs'
  readonly name: string
  readonly scenario: Scenario
  readonly cuts: number
}

export const DEFAULT_JOBS: readonly string[] = [
  'ext4:control:16',
  'ext4:restore:16', 'xfs:restore:10',
  'xfs:restore-store:6', 'ext4:restore-node:6',
  'ext4:single:20', 'xfs:single:20',
  'ext4:autopilot:50', 'xfs:autopilot:10',
  'ext4:archive:20', 'xfs:archive:10',
  'ext4:adopt:8',
  'ext4:program:20'
]

export function parseJob (text: string): Job {
  const [, fileSystem, name = '', cuts] = /^(\w+):([^:]+):([1-9]\d*)$/.exec(text) ?? []
  if (fileSystem !== 'ext4' && fileSystem !== 'xfs') {
    throw new Error(`"${text}" is not FILESYSTEM:SCENARIO:CUTS with ext4 or xfs, such as xfs:restore:30`)
  }
  return { fileSystem, name, scenario: scenarioNamed(name), cuts: Number(cuts) }
}
