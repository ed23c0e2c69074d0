/**
 * The slow tests, which `npm test` leaves out: those that take more than about two seconds of CPU, or need a browser,
 * root, git, a download or the full set of packages.
 *
 * A line names a file, without `test/` and `.test.ts`, or a folder. Any further words are the paths that it tests, for
 * `npm test -- lib/store`. A test in `unit` need not name its own folder of `lib`.
 */
const list = `
browser
browser/batches lib/base/page
browser/board lib/browser lib/base/page examples/browser
browser/data-page lib/add-ons/data-page lib/add-ons/http-api
browser/deployment lib/add-ons/live docs/live.md
browser/insecure lib/browser lib/base/page lib/add-ons/live/client
browser/interruptions lib/browser lib/base/page lib/add-ons/live/client
browser/live lib/add-ons/live lib/base/page
browser/monitor lib/add-ons/monitor
browser/new-url lib/add-ons/live lib/base/page
browser/program-status lib/add-ons/monitor
browser/react lib/add-ons/live/client examples/react/README.md
browser/redirects lib/add-ons/adapters
browser/tabs lib/browser lib/base/page
browser/todos lib/add-ons/live examples/todos
cluster
cluster/adapters lib/add-ons/adapters
cluster/archive lib/add-ons/archive
cluster/attacks lib/net lib/wire
cluster/autopilot lib/replicator/autopilot
cluster/availability lib/core
cluster/bank lib/replicator/transactions
cluster/catch-up lib/core/catch-up
cluster/clients lib/add-ons/client lib/add-ons/serve
cluster/disks lib/store lib/replicator/life
cluster/exchange lib/add-ons/exchange
cluster/existing-programs lib/add-ons/lock examples/standby docs/existing-programs.md docs/locks.md
cluster/failover-example lib/run lib/tools/command/program examples/failover scripts/failover.ts
cluster/faults lib/core
cluster/greedy-clients lib/add-ons/serve
cluster/http-api lib/add-ons/http-api
cluster/http-python lib/add-ons/http-api
cluster/http-servers lib/net/transports docs/web-server.md
cluster/images lib/node/images lib/store/leveldb
cluster/jobs lib/add-ons/lock
cluster/kubernetes lib/tools/command/serve lib/replicator/autopilot examples/data-nodes examples/service docs/deploying.md
cluster/large-requests lib/add-ons/serve lib/add-ons/http-api
cluster/large-write lib/replicator/feeds lib/add-ons/serve/feed.ts lib/add-ons/exchange/local.ts
cluster/leaks lib/net
cluster/learner lib/core
cluster/membership lib/core/members
cluster/nextjs lib/add-ons/client/index.ts examples/nextjs
cluster/observers lib/core/members lib/node/observer-writes.ts
cluster/on-call lib/tools/command/admin
cluster/overload lib/core/origin
cluster/partition lib/core
cluster/prompt examples/cluster
cluster/queues lib/add-ons/queue
cluster/rare-flags lib/tools/command/serve examples/cluster
cluster/readme examples/one-process.js docs/tutorial.md docs/table-changes.md docs/embedding.md docs/recovery.md docs/operations.md docs/reference/replicator.md
cluster/recipes lib/tools/command/serve lib/run lib/tools/command/program examples/data-nodes docs/deploying.md docs/tls.md
cluster/recovery lib/core
cluster/reload lib/replicator/life
cluster/repairs lib/node/scrub docs/alerts.yml
cluster/restart-heap lib/store lib/database lib/node/disk.ts
cluster/rocksdb lib/add-ons/compat
cluster/rotation lib/net
cluster/run lib/run lib/tools/command/program lib/tools/command/serve
cluster/run/compose examples/program
cluster/run/graceful-stop docs/existing-programs.md
cluster/run/guide docs/existing-programs.md
cluster/run/kubernetes examples/program examples/data-nodes
cluster/run/runbooks docs/backup.md docs/deploying.md docs/recovery.md
cluster/run/status lib/add-ons/monitor
cluster/run/steering lib/add-ons/monitor
cluster/serve-command lib/tools/command/serve docs/backup.md
cluster/serve-tls lib/net/tls lib/tools/command/serve
cluster/service examples/service
cluster/small-heap lib/database lib/replicator/transactions
cluster/stale-reads lib/core
cluster/standby-example lib/add-ons/lock examples/standby scripts/standby.ts
cluster/standby-hosts lib/add-ons/monitor examples/standby docs/existing-programs.md docs/locks.md
cluster/tls lib/net
cluster/tour examples/cluster docs/tutorial.md
cluster/typescript index.ts README.md docs/install.md docs/guarantees.md
cluster/upgrade lib/wire lib/core/model
cluster/upgrade-deployment lib/wire lib/add-ons/client lib/add-ons/live lib/add-ons/exchange lib/add-ons/archive
cluster/workers lib/add-ons/client/index.ts lib/add-ons/lock examples/pm2
fuzz/connection lib/net
fuzz/decoders lib/wire
fuzz/liar lib/core
interop/better-auth examples/better-auth lib/add-ons/table
interop/child-process lib/net
interop/client-process lib/add-ons/client lib/add-ons/serve
interop/global-websocket lib/net
interop/http-frameworks lib/net/transports
interop/http-nginx lib/net/transports examples/transports/README.md
interop/level-releases lib/database lib/replicator/split-keys
interop/message-port lib/net
interop/process-kinds
interop/prometheus lib/add-ons/monitor docs/alerts.yml docs/monitor.md
interop/rclone lib/add-ons/folders lib/add-ons/exchange lib/add-ons/archive
interop/readme
interop/readme-embedded
interop/runtimes
interop/slow-line lib/net
interop/transports lib/net
level
level/client lib/add-ons/client lib/add-ons/serve
level/fenced lib/add-ons/lock
level/intercept-classic lib/database
level/intercept-memory lib/database
level/intercept-waiting lib/database
level/replicator-classic lib/database
level/rocksdb/bare lib/add-ons/compat
level/rocksdb/wrapped lib/database lib/add-ons/compat
level/tiny-cache lib/replicator/read-cache
level/trio-classic lib/database
level/trio-memory lib/database
property/core-chaos lib/core
property/exchange-model lib/add-ons/exchange
property/founding-chaos lib/core
property/hub lib/core
property/intercept lib/database
property/life-cycle lib/replicator/life
property/unawaited lib/database
released
released/adapters lib/add-ons/adapters
released/archives lib/add-ons/archive
released/autopilot lib/replicator/autopilot
released/client-counts lib/add-ons/client lib/add-ons/serve
released/clones lib/replicator/autopilot
released/compare/split-keys lib/replicator/split-keys
released/compare/transactions lib/add-ons/table lib/database lib/replicator/transactions
released/concurrent-calls lib/add-ons/table
released/databases lib/store
released/dumps lib/add-ons/archive
released/exchanges lib/add-ons/exchange
released/feeds lib/replicator/feeds
released/history/active lib/add-ons/lock
released/history/broken-links lib/core
released/history/array-updates lib/add-ons/table
released/history/chains lib/replicator/transactions
released/history/clients lib/add-ons/client lib/add-ons/serve
released/history/contention lib/replicator/transactions
released/history/downgrades lib/store
released/history/failover lib/core
released/history/http-api lib/add-ons/http-api
released/history/images lib/node/images
released/history/large-rows lib/add-ons/table
released/history/mixed lib/wire lib/core/model
released/history/observers lib/core
released/history/offline-writes lib/add-ons/live
released/history/queues lib/add-ons/queue
released/history/scrub lib/node/scrub
released/history/serve-command lib/tools/command/serve
released/history/slow-member lib/core
released/history/tables lib/add-ons/table
released/history/tls lib/net
released/live lib/add-ons/live
released/program lib/run lib/tools/command/program
released/program-forward lib/run/forward
released/program-shared-reads lib/run lib/replicator/kernel/currency.ts
released/program-status lib/run lib/add-ons/monitor
released/program-steering lib/run lib/tools/command/program lib/add-ons/monitor
released/program-upgrade lib/run
released/queue-programs lib/add-ons/queue
released/queues lib/add-ons/queue
released/refusals lib/add-ons/client lib/add-ons/serve lib/add-ons/exchange lib/add-ons/live
released/restores lib/add-ons/archive
released/secret-files lib/files lib/tools/command/serve
released/table-defaults lib/add-ons/table
released/table-programs lib/add-ons/table
released/table-times lib/add-ons/table
released/tables lib/add-ons/table
released/transfers lib/core
released/upgrade-steps UPGRADING.md docs/table-changes.md
sim/active-storm lib/add-ons/lock
sim/active-takeover lib/add-ons/lock lib/core/origin
sim/adapter-slots lib/add-ons/adapters
sim/archive-snapshots lib/add-ons/archive
sim/archive-stops lib/add-ons/archive
sim/autopilot lib/replicator/autopilot
sim/backlog
sim/broken-links lib/core
sim/client-callers lib/add-ons/client lib/add-ons/serve
sim/client-chains lib/add-ons/client lib/add-ons/serve
sim/client-handles lib/add-ons/client lib/add-ons/serve
sim/client-leases lib/add-ons/client lib/add-ons/serve
sim/client-uploads lib/add-ons/client lib/add-ons/serve
sim/client-writes lib/add-ons/client lib/add-ons/serve
sim/clients lib/add-ons/client lib/add-ons/serve
sim/clones lib/replicator/autopilot
sim/cluster
sim/conflict-keys lib/replicator/transactions lib/add-ons/client lib/node
sim/contention lib/replicator/transactions
sim/crowd
sim/deferred lib/store
sim/deployments lib/replicator/autopilot
sim/directories
sim/disk-use lib/store
sim/distances
sim/erasure lib/replicator/erasure
sim/evidence lib/replicator/autopilot
sim/exchange lib/add-ons/exchange
sim/exchange-rollbacks lib/add-ons/exchange
sim/failover lib/core
sim/files
sim/folder lib/add-ons/exchange
sim/founding lib/core
sim/full-disks lib/replicator/life
sim/hidden
sim/idle-time
sim/late-writes lib/add-ons/archive lib/add-ons/lock
sim/lists lib/add-ons/table lib/replicator/read-cache
sim/model lib/core
sim/moving lib/replicator/autopilot
sim/observer-outages lib/core
sim/one-state lib/database
sim/owners lib/add-ons/lock
sim/probes
sim/queue-model lib/add-ons/queue
sim/queue-progress lib/add-ons/queue
sim/queue-results lib/add-ons/queue
sim/queues lib/add-ons/queue
sim/read-bursts lib/database
sim/readiness
sim/readme
sim/recorded-seeds lib/core lib/store lib/node
sim/restore-storm lib/add-ons/archive lib/replicator/unfinished-restore.ts
sim/round-trips
sim/scrub lib/node/scrub
sim/scrub-restarts lib/node/scrub
sim/scrub-seeds lib/node/scrub
sim/slow-lines lib/net
sim/slow-link-seeds lib/core
sim/slow-member-seeds lib/core
sim/slow-members lib/core
sim/table-bulk lib/add-ons/table
sim/table-restore lib/add-ons/table
sim/tables lib/add-ons/table
sim/thin-clients lib/add-ons/client lib/add-ons/serve
sim/transaction-endings lib/replicator/transactions
sim/transfer-restarts lib/core
sim/unconfirmed lib/replicator/autopilot
sim/volume-snapshots lib/replicator/autopilot
tidy/ci .ci
tidy/mutant-runner test/sim/mutants
tidy/release scripts/release
tidy/runner scripts/test
tidy/selection scripts/test
transcript/admission lib/core
transcript/broken-links lib/core
transcript/crash-matrix lib/core
transcript/followers lib/core
transcript/founding lib/core
transcript/learners lib/core
transcript/levels lib/core
transcript/link-sets lib/core
transcript/membership lib/core
transcript/observers lib/core
transcript/outcomes lib/core
transcript/owners lib/core
transcript/recovery lib/core
transcript/stalls lib/core
transcript/survivors lib/core
unit/add-ons/adapters/differential
unit/add-ons/adapters/keyv-suite
unit/add-ons/adapters/newest
unit/add-ons/adapters/order
unit/add-ons/adapters/outage
unit/add-ons/adapters/rate-limit
unit/add-ons/adapters/redis
unit/add-ons/adapters/session
unit/add-ons/archive/any-loss
unit/add-ons/archive/archive
unit/add-ons/archive/catalog
unit/add-ons/archive/durability
unit/add-ons/archive/each-start
unit/add-ons/archive/interrupted
unit/add-ons/archive/load-refusals
unit/add-ons/archive/other-clusters
unit/add-ons/archive/restore
unit/add-ons/archive/restore-kinds
unit/add-ons/archive/restore-queues
unit/add-ons/archive/restore-ttls
unit/add-ons/archive/s3 lib/add-ons/folders
unit/add-ons/archive/s3-proxy lib/add-ons/folders
unit/add-ons/archive/safe
unit/add-ons/archive/snapshot
unit/add-ons/client/database
unit/add-ons/client/deployments
unit/add-ons/client/faults
unit/add-ons/client/same-as-node
unit/add-ons/compat
unit/add-ons/compat/one-state lib/database
unit/add-ons/eventual/replicator
unit/add-ons/eventual/simulated
unit/add-ons/exchange/api docs/exchange.md
unit/add-ons/exchange/folder
unit/add-ons/exchange/folder-large
unit/add-ons/exchange/folder-restarts
unit/add-ons/exchange/folder-writers
unit/add-ons/exchange/handover
unit/add-ons/exchange/rules
unit/add-ons/exchange/stream-flow
unit/add-ons/exchange/stream-sites
unit/add-ons/handle/locks
unit/add-ons/handle/stores
unit/add-ons/http-api/data-tokens
unit/add-ons/http-api/http-limits
unit/add-ons/http-api/table-routes
unit/add-ons/http-api/typed-values
unit/add-ons/live/cuts
unit/add-ons/live/hosts
unit/add-ons/live/mutation-seeds
unit/add-ons/live/mutations
unit/add-ons/live/pushes
unit/add-ons/live/takeover lib/base/page
unit/add-ons/lock/levels
unit/add-ons/lock/lock
unit/add-ons/lock/two-members
unit/add-ons/monitor/incident
unit/add-ons/monitor/others
unit/add-ons/queue/call-line
unit/add-ons/queue/group-line
unit/add-ons/queue/dead-letters
unit/add-ons/queue/group-sequences
unit/add-ons/queue/large-jobs
unit/add-ons/queue/missed-ticks
unit/add-ons/queue/operator
unit/add-ons/queue/order
unit/add-ons/queue/pairs
unit/add-ons/queue/repeats
unit/add-ons/queue/revival-order
unit/add-ons/queue/workers
unit/add-ons/serve/loads lib/add-ons/http-api
unit/add-ons/serve/memory
unit/add-ons/serve/pieces
unit/add-ons/serve/serve
unit/add-ons/table/call-order lib/replicator/transactions
unit/add-ons/table/client-count lib/add-ons/client lib/add-ons/serve
unit/add-ons/table/csv-imports examples/import-csv.js
unit/add-ons/table/deployments
unit/add-ons/table/erasure
unit/add-ons/table/field-values
unit/add-ons/table/indexed-times
unit/add-ons/table/large-pages
unit/add-ons/table/large-rows
unit/add-ons/table/manual
unit/add-ons/table/normalized-text
unit/add-ons/table/random-schemas
unit/add-ons/table/recursive-description
unit/add-ons/table/schemas
unit/add-ons/table/shared-edits
unit/add-ons/table/tracing lib/base/tracing.ts lib/base/meter.ts lib/replicator/transactions docs/troubleshooting.md
unit/add-ons/table/unbuilt-unique
unit/base/await-using index.ts
unit/base/option-rule lib/database index.ts
unit/bench/counts lib/add-ons/table lib/add-ons/queue lib/add-ons/client lib/database lib/replicator/transactions
unit/bench/targets
unit/browser/duplex
unit/check/random-histories
unit/concurrent/search lib/add-ons/client lib/add-ons/serve lib/add-ons/table lib/database lib/replicator/transactions
unit/database/differential
unit/database/key-index
unit/database/unencoded-bounds lib/add-ons/lock
unit/examples examples
unit/install
unit/net/exit
unit/net/links/old-addresses
unit/net/other-machines
unit/net/strangers
unit/net/tls
unit/net/tls-watcher
unit/net/transports/http
unit/net/transports/http-advice lib/replicator/listen-order.ts
unit/node/expiring-keys
unit/node/image-interruptions
unit/node/image-log
unit/node/images
unit/node/large-data
unit/node/overdue-keys lib/database
unit/paths lib/database lib/replicator/transactions lib/add-ons/client lib/add-ons/table
unit/replicator/autopilot/stores
unit/replicator/close
unit/replicator/drain
unit/replicator/emptied-node
unit/replicator/erasure/erase
unit/replicator/exit
unit/replicator/feeds/cost
unit/replicator/founding-data
unit/replicator/join
unit/replicator/leave
unit/replicator/life/file-faults
unit/replicator/life/full-disk-exit
unit/replicator/limits
unit/replicator/logger
unit/replicator/notices
unit/replicator/observer
unit/replicator/one-node
unit/replicator/peer-address
unit/replicator/read-cache/cache lib/database
unit/replicator/read-cache/memory
unit/replicator/read-cache/model
unit/replicator/read-cache/queries lib/add-ons/table
unit/replicator/read-cache/remote lib/add-ons/serve lib/add-ons/http-api
unit/replicator/read-cache/replaced lib/database
unit/replicator/read-cache/spans lib/add-ons/table
unit/replicator/read-cache/storm lib/database
unit/replicator/split-keys
unit/replicator/transactions/contention
unit/replicator/transactions/options
unit/replicator/transactions/ttl
unit/run/forward/late-ends lib/run/forward
unit/run/health-check lib/run lib/tools/command/program
unit/store/damage/foreign lib/tools/command
unit/store/damage/leaving
unit/store/damage/matrix
unit/store/damage/node
unit/store/damage/outbound
unit/store/expiry-tracker
unit/store/file-log
unit/store/file-medium
unit/store/log-writer
unit/store/reserved-keys lib/add-ons/archive lib/add-ons/serve lib/tools/command
unit/store/system-files
unit/tools/command/admin
unit/tools/command/admin-faults
unit/tools/command/archive lib/add-ons/archive
unit/tools/command/check
unit/tools/command/deep-rows
unit/tools/command/directories
unit/tools/command/dump
unit/tools/command/export-archive lib/add-ons/archive docs/recovery.md
unit/tools/command/log
unit/tools/command/program-directories lib/tools/command/admin
unit/tools/command/restore
unit/tools/command/restore-rows
unit/tools/command/rows-search
unit/tools/command/run
unit/tools/command/serve-access
unit/tools/command/sql lib/add-ons/http-api docs/data.md
unit/tools/command/unfinished-restore
unit/tools/command/untidy-rows
unit/tools/transport-suite
`

/** In the quick tier although their folders are slow, so that it reaches every layer. */
export const exceptions: readonly string[] = ['cluster/kills', 'level/replicator-memory']

export const slowTests: ReadonlyArray<{ name: string, subjects: string[] }> = list.trim().split('\n').map((line) => {
  const [name = '', ...subjects] = line.trim().split(/ +/)
  return { name, subjects }
})
