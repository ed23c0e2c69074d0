/** Which files the quick tier, `npm test`, runs: all that are not named here, and are no searches in virtual time. */
import { readFileSync } from 'node:fs'
import { sourceOf } from './engines.ts'

/** Files, without `test/` and `.test.ts`, and folders. */
export const fullTierOnly: readonly string[] = [
  // These need Chromium, root, git, MinIO, promtool or a download, or are slow throughout.
  'browser',
  'cluster',
  'level',
  'released',
  'interop/prometheus',
  'interop/rclone',
  'interop/runtimes',
  'tidy/release',
  'tidy/slow-checks',
  'unit/add-ons/adapters/keyv-suite',
  'unit/add-ons/adapters/newest',
  'unit/add-ons/adapters/redis',
  'unit/add-ons/archive/s3',
  'unit/add-ons/archive/s3-proxy',
  'unit/add-ons/compat',
  'unit/add-ons/exchange/folder-large',
  'unit/add-ons/exchange/folder-restarts',

  // These take more than about two seconds of CPU, even where `test/support/tier.ts` scales them down.
  'fuzz/connection',
  'fuzz/decoders',
  'fuzz/liar',
  'interop/child-process',
  'interop/client-process',
  'interop/global-websocket',
  'interop/message-port',
  'interop/readme',
  'interop/readme-embedded',
  'interop/slow-line',
  'interop/transports',
  'sim/adapter-slots',
  'sim/archive-snapshots',
  'sim/autopilot',
  'sim/backlog',
  'sim/client-chains',
  'sim/client-handles',
  'sim/client-leases',
  'sim/clones',
  'sim/cluster',
  'sim/contention',
  'sim/crowd',
  'sim/directories',
  'sim/disk-use',
  'sim/distances',
  'sim/evidence',
  'sim/exchange-rollbacks',
  'sim/files',
  'sim/founding',
  'sim/hidden',
  'sim/idle-time',
  'sim/observer-outages',
  'sim/probes',
  'sim/queue-progress',
  'sim/queue-results',
  'sim/queues',
  'sim/read-bursts',
  'sim/readiness',
  'sim/readme',
  'sim/round-trips',
  'sim/scrub',
  'sim/scrub-restarts',
  'sim/slow-link-seeds',
  'sim/slow-member-seeds',
  'sim/slow-members',
  'sim/transaction-endings',
  'sim/thin-clients',
  'sim/transfer-restarts',
  'sim/unconfirmed',
  'sim/volume-snapshots',
  'tidy/runner',
  'transcript/stalls',
  'unit/add-ons/adapters/differential',
  'unit/add-ons/adapters/order',
  'unit/add-ons/adapters/outage',
  'unit/add-ons/adapters/rate-limit',
  'unit/add-ons/adapters/session',
  'unit/add-ons/archive/any-loss',
  'unit/add-ons/archive/archive',
  'unit/add-ons/archive/catalog',
  'unit/add-ons/archive/durability',
  'unit/add-ons/archive/each-start',
  'unit/add-ons/archive/other-clusters',
  'unit/add-ons/archive/restore',
  'unit/add-ons/archive/restore-queues',
  'unit/add-ons/archive/restore-ttls',
  'unit/add-ons/archive/safe',
  'unit/add-ons/archive/snapshot',
  'unit/add-ons/client/database',
  'unit/add-ons/client/deployments',
  'unit/add-ons/client/faults',
  'unit/add-ons/client/same-as-node',
  'unit/add-ons/eventual/replicator',
  'unit/add-ons/eventual/simulated',
  'unit/add-ons/exchange/api',
  'unit/add-ons/exchange/folder',
  'unit/add-ons/exchange/folder-writers',
  'unit/add-ons/exchange/handover',
  'unit/add-ons/exchange/rules',
  'unit/add-ons/exchange/stream-flow',
  'unit/add-ons/exchange/stream-sites',
  'unit/add-ons/handle/locks',
  'unit/add-ons/handle/stores',
  'unit/add-ons/live/cuts',
  'unit/add-ons/live/hosts',
  'unit/add-ons/live/mutation-seeds',
  'unit/add-ons/live/mutations',
  'unit/add-ons/live/pushes',
  'unit/add-ons/live/takeover',
  'unit/add-ons/lock/levels',
  'unit/add-ons/lock/lock',
  'unit/add-ons/lock/two-members',
  'unit/add-ons/http-api/data-tokens',
  'unit/add-ons/http-api/http-limits',
  'unit/add-ons/monitor/incident',
  'unit/add-ons/monitor/others',
  'unit/add-ons/http-api/table-routes',
  'unit/add-ons/http-api/typed-values',
  'unit/add-ons/queue/deaths',
  'unit/add-ons/queue/group-places',
  'unit/add-ons/queue/operator',
  'unit/add-ons/queue/order',
  'unit/add-ons/queue/pairs',
  'unit/add-ons/queue/repeats',
  'unit/add-ons/queue/revival-order',
  'unit/add-ons/queue/workers',
  'unit/add-ons/serve/memory',
  'unit/add-ons/serve/serve',
  'unit/add-ons/table/call-order',
  'unit/add-ons/table/csv-imports',
  'unit/add-ons/table/erasure',
  'unit/add-ons/table/indexed-times',
  'unit/add-ons/table/large-pages',
  'unit/add-ons/queue/large-jobs',
  'unit/add-ons/table/large-rows',
  'unit/add-ons/table/manual',
  'unit/add-ons/table/recursive-description',
  'unit/add-ons/table/schemas',
  'unit/add-ons/table/shared-edits',
  'unit/add-ons/table/strict-schemas',
  'unit/browser/duplex',
  'unit/check/random-histories',
  'unit/database/differential',
  'unit/database/key-index',
  'unit/examples',
  'unit/net/exit',
  'unit/net/links/old-addresses',
  'unit/net/strangers',
  'unit/net/tls',
  'unit/net/tls-watcher',
  'unit/node/going/going',
  'unit/node/image-interruptions',
  'unit/node/images',
  'unit/paths',
  'unit/replicator/autopilot/stores',
  'unit/replicator/close',
  'unit/replicator/drain',
  'unit/replicator/erasure/erase',
  'unit/replicator/exit',
  'unit/replicator/feeds/cost',
  'unit/replicator/founding-data',
  'unit/replicator/join',
  'unit/replicator/leave',
  'unit/replicator/life/full-disk-exit',
  'unit/replicator/limits',
  'unit/replicator/logger',
  'unit/replicator/notices',
  'unit/replicator/observer',
  'unit/replicator/one-node',
  'unit/replicator/split-keys',
  'unit/replicator/transactions/contention',
  'unit/replicator/transactions/options',
  'unit/replicator/transactions/ttl',
  'unit/replicator/whereabouts',
  'unit/store/damage/leaving',
  'unit/store/damage/matrix',
  'unit/store/damage/node',
  'unit/store/damage/outbound',
  'unit/store/file-log',
  'unit/store/file-medium',
  'unit/store/going',
  'unit/store/log-writer',
  'unit/store/system-files',
  'unit/tools/command/admin',
  'unit/tools/command/admin-faults',
  'unit/tools/command/archive',
  'unit/tools/command/check',
  'unit/tools/command/deep-rows',
  'unit/tools/command/directories',
  'unit/tools/command/dump',
  'unit/tools/command/log',
  'unit/tools/command/restore',
  'unit/tools/command/restore-rows',
  'unit/tools/command/rows-search',
  'unit/tools/command/run',
  'unit/tools/command/serve-access',
  'unit/tools/command/sql',
  'unit/tools/command/unfinished-restore',
  'unit/tools/command/untidy-rows',
  'unit/tools/transport-suite'
]

/** The files of these groups that scale a search are not in the quick tier. */
const searchingGroups = ['property', 'sim', 'transcript']

/** In the quick tier all the same, so that it reaches every layer. */
export const exceptions: readonly string[] = ['cluster/kills', 'level/replicator-memory', 'sim/seeds', 'transcript/views']

export function isInQuickTier (file: string): boolean {
  if (exceptions.includes(nameOf(file))) return true
  if (fullTierOnly.some(name => isNamedBy(file, name))) return false
  return !(searchingGroups.includes(groupOf(file)) && isScaled(file))
}

/** Whether the quick tier leaves the file out, or scales it down. */
export function exceedsQuickTier (file: string): boolean {
  return !isInQuickTier(file) || isScaled(file)
}

/** Whether the file may install packages with npm. */
export function downloads (file: string): boolean {
  return [
    'cluster/nextjs', 'cluster/reload', 'cluster/rocksdb', 'cluster/workers', 'level/rocksdb', 'unit/add-ons/adapters',
    'unit/add-ons/compat', 'unit/add-ons/table/csv-imports', 'unit/add-ons/table/manual',
    'unit/tools/command/untidy-rows'
  ].some(name => isNamedBy(file, name))
}

/** Whether the quick tier runs only a part of the file. */
export function isScaled (file: string): boolean {
  return readFileSync(sourceOf(file), 'utf8').includes("/support/tier.ts'")
}

export function nameOf (file: string): string {
  return file.slice('test/'.length, -'.test.ts'.length)
}

export function groupOf (file: string): string {
  return file.split('/')[1] ?? ''
}

/** Whether `name` is that of the file, or of a folder that holds it. */
export function isNamedBy (file: string, name: string): boolean {
  return `${nameOf(file)}/`.startsWith(`${name}/`)
}
