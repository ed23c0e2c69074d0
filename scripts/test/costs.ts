/** What the files cost. This decides only their order, and which share a process: a rough figure will do. */
import { isInQuickTier, isNamedBy, nameOf } from './tiers.ts'

/** Seconds in the full tier, of a file, or of each other file of a group. The default is 1, or 4 outside the quick tier. */
export const seconds: Readonly<Record<string, number>> = {
  browser: 30,
  'browser/board': 120,
  cluster: 30,
  'cluster/application': 8,
  'cluster/archive': 45,
  'cluster/autopilot': 45,
  'cluster/catch-up': 60,
  'cluster/clients': 60,
  'cluster/disks': 120,
  'cluster/faults': 60,
  'cluster/greedy-clients': 90,
  'cluster/images': 70,
  'cluster/kills': 60,
  'cluster/kubernetes': 170,
  'cluster/leaks': 100,
  'cluster/membership': 100,
  'cluster/nextjs': 45,
  'cluster/prompt': 100,
  'cluster/service': 60,
  'cluster/small-heap': 40,
  'cluster/tour': 30,
  'cluster/upgrade': 260,
  fuzz: 10,
  interop: 5,
  'interop/prometheus': 45,
  'interop/rclone': 20,
  level: 15,
  'level/intercept-waiting': 30,
  'level/replicator-classic': 35,
  'level/trio-classic': 150,
  'level/trio-memory': 60,
  property: 25,
  'property/core-chaos': 90,
  released: 15,
  'released/databases': 35,
  'released/history/add-ons': 40,
  'released/history/failover': 40,
  'released/history/serve-command': 30,
  'cluster/serve-tls': 30,
  'released/history/types': 45,
  'released/surface': 30,
  sim: 5,
  'sim/autopilot': 10,
  'sim/clients': 40,
  'sim/cluster': 10,
  'sim/deployments': 20,
  'sim/evidence': 10,
  'sim/exchange': 15,
  'sim/failover': 15,
  'sim/folder': 60,
  'sim/mutants': 60,
  'sim/scrub-seeds': 20,
  'sim/seeds': 100,
  'sim/slow-lines': 15,
  'sim/slow-members': 35,
  transcript: 5,
  'transcript/admission': 35,
  'transcript/crash-matrix': 55,
  'transcript/learners': 10,
  'transcript/membership': 75,
  'transcript/observers': 25,
  'transcript/survivors': 35,
  'unit/add-ons/archive/s3': 20,
  'unit/tools/command/archive': 20,
  'unit/store/damage/matrix': 60,
  'unit/node/going/going': 15,
  'unit/node/images': 35,
  'unit/replicator/exit': 15,
  'unit/replicator/logger': 30,
  'unit/replicator/notices': 40,
  'unit/replicator/transactions/contention': 20,
  'unit/replicator/transactions/ttl': 15
}

/** Groups that never wait for a real timer. */
const computing = ['property', 'sim', 'tidy', 'transcript']

export function secondsOf (file: string): number {
  const name = nameOf(file)
  return seconds[name] ?? seconds[name.slice(0, name.indexOf('/'))] ?? (isInQuickTier(file) ? 1 : 4)
}

export function isComputeOnly (file: string): boolean {
  return computing.some(group => isNamedBy(file, group))
}
