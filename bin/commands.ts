import type { Commands } from '../lib/command/command.ts'

export const commands: Commands = {
  demo: async () => (await import('../examples/cluster/demo.ts')).demo,
  status: async () => (await import('../lib/command/status.ts')).status,
  check: async () => (await import('../lib/command/check.ts')).check,
  log: async () => (await import('../lib/command/log.ts')).log,
  archive: async () => (await import('../lib/command/archive.ts')).archive,
  restore: async () => (await import('../lib/command/restore.ts')).restore,
  verify: async () => (await import('../lib/command/verify.ts')).verify
}
