/** Prometheus reads the metrics of a node, and the alerts of the manual come when they should. */
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import { exchange } from '../../lib/exchange/index.ts'
import { monitor } from '../../lib/monitor/index.ts'

const timeout = 180_000
const rules = resolve('docs/alerts.yml')
let program: string | null = null

function promtool (args: string[], input = ''): { status: number | null, output: string } {
  program ??= execFileSync(process.execPath, ['scripts/install-promtool.js'], { encoding: 'utf8' }).trim()
  const { status, stdout, stderr } = spawnSync(program, args, { input, encoding: 'utf8' })
  return { status, output: stdout + stderr }
}

test('the metrics of a node follow the conventions of Prometheus', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel(), { name: 'a "strange"\\\nname' })
  const archive = { stats: () => ({ folder: '/backup', position: 1, behindMs: 0, behindEntries: 0, running: true, error: null }) }
  const server = createServer(monitor(replicator, { archive })).listen(0, '127.0.0.1')
  t.teardown(async () => { server.close().closeAllConnections(); await replicator.close() })
  await once(server, 'listening')
  await replicator.db.put('a', 'b')
  await exchange(replicator, { name: 'a "strange"\\\nname' }).flush()
  const text = await (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/metrics`)).text()
  t.deepEqual(promtool(['check', 'metrics'], text), { status: 0, output: '' })
  t.not(promtool(['check', 'metrics'], text.replaceAll('_total', '')).status, 0, 'that can fail')

  // The alerts ask for nothing that is not there.
  const asked = new Set(promtool(['check', 'rules', rules]).status === 0 ? readFileSync(rules, 'utf8').match(/quorum_level_\w+/g) : [])
  t.ok(asked.size > 5, 'the rules are valid')
  for (const name of asked) t.ok(`\n${text}`.includes(`\n# HELP ${name.replace('_bucket', '')} `), name)
})

test('Prometheus takes the configuration of the manual', { timeout }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorum-level-config-'))
  t.teardown(() => { rmSync(folder, { recursive: true }) })
  const [, configuration = ''] = /```yaml\n(.*?)```/s.exec(readFileSync('docs/monitor.md', 'utf8')) ?? []
  writeFileSync(join(folder, 'prometheus.yml'), configuration)
  copyFileSync(rules, join(folder, 'alerts.yml'))
  const { status, output } = promtool(['check', 'config', join(folder, 'prometheus.yml')])
  t.ok(status === 0 && output.includes('1 rule files found'), output)
})

/** A minute is one value. */
interface Case {
  alert: string
  /** What is different from a cluster that is well. */
  series: Record<string, string>
  minutes: number
}

const well: Record<string, string> = Object.fromEntries(['a', 'b'].flatMap((instance) => Object.entries({
  [`quorum_level_info{instance="${instance}",cluster="c",role="member"}`]: '1x60',
  [`quorum_level_status{instance="${instance}",status="ready"}`]: '1x60',
  [`quorum_level_status{instance="${instance}",status="failed"}`]: '0x60',
  [`quorum_level_rejected_writes_total{instance="${instance}",code="LEVEL_TIMEOUT"}`]: '5x60',
  [`quorum_level_members{instance="${instance}"}`]: '2x60',
  [`quorum_level_live_members{instance="${instance}"}`]: '2x60',
  [`quorum_level_write_duration_seconds_bucket{instance="${instance}",le="1"}`]: '0+100x60',
  [`quorum_level_write_duration_seconds_bucket{instance="${instance}",le="2.5"}`]: '0+100x60',
  [`quorum_level_write_duration_seconds_bucket{instance="${instance}",le="+Inf"}`]: '0+100x60',
  [`quorum_level_peer_connected{instance="${instance}",peer="w"}`]: instance === 'a' ? '1x60' : '0x60',
  [`quorum_level_disk_busy_seconds{instance="${instance}"}`]: '0x60',
  [`quorum_level_exchange_status{instance="${instance}",exchange="e",status="held"}`]: '0x60',
  [`quorum_level_exchange_failing{instance="${instance}",exchange="e"}`]: '0 1 0x58',
  [`quorum_level_exchange_links{instance="${instance}",exchange="e",state="disconnected"}`]: '0 1 0x58',
  [`quorum_level_exchange_lag_seconds{instance="${instance}",exchange="e"}`]: '1x60',
  [`quorum_level_archive_running{instance="${instance}"}`]: instance === 'a' ? '1x60' : '0x60',
  [`quorum_level_archive_failing{instance="${instance}"}`]: '0 1 0x58',
  [`quorum_level_archive_behind_seconds{instance="${instance}"}`]: '10x60'
})))

const both = (name: string, labels: string, values: string): Record<string, string> => {
  return Object.fromEntries(['a', 'b'].map((instance) => [`quorum_level_${name}{instance="${instance}"${labels}}`, values]))
}

const cases: Case[] = [
  { alert: 'QuorumLevelWritesWait', series: both('status', ',status="ready"', '0x60'), minutes: 2 },
  // Others follow the coordinator, which is not ready itself.
  {
    alert: 'QuorumLevelWritesWait',
    series: {
      ...both('status', ',status="ready"', '0x60'),
      ...Object.fromEntries(['observer', 'witness'].flatMap((role) => [
        [`quorum_level_info{instance="${role}",cluster="c",role="${role}"}`, '1x60'],
        [`quorum_level_status{instance="${role}",status="ready"}`, '1x60']
      ]))
    },
    minutes: 2
  },
  // Nobody answers any more.
  ...[14, 50].map((minutes) => ({
    alert: 'QuorumLevelWritesWait',
    series: {
      ...both('status', ',status="ready"', '1x5 stale'),
      ...both('info', ',cluster="c",role="member"', '1x5 stale'),
      'up{instance="a"}': '1x5 0x50'
    },
    minutes
  })),
  { alert: 'QuorumLevelNodeStopped', series: { 'quorum_level_status{instance="a",status="failed"}': '1x60' }, minutes: 2 },
  { alert: 'QuorumLevelWritesFail', series: { 'quorum_level_rejected_writes_total{instance="a",code="LEVEL_TIMEOUT"}': '0+60x60' }, minutes: 12 },
  { alert: 'QuorumLevelMemberMissing', series: { 'quorum_level_live_members{instance="a"}': '1x60' }, minutes: 16 },
  { alert: 'QuorumLevelMemberMissing', series: both('peer_connected', ',peer="w"', '0x60'), minutes: 16 },
  { alert: 'QuorumLevelNodeNotReady', series: { 'quorum_level_status{instance="a",status="notready"}': '1x60' }, minutes: 16 },
  { alert: 'QuorumLevelSlowWrites', series: { 'quorum_level_write_duration_seconds_bucket{instance="a",le="1"}': '0+90x60' }, minutes: 20 },
  { alert: 'QuorumLevelDiskStalls', series: { 'quorum_level_disk_busy_seconds{instance="a"}': '9x60' }, minutes: 2 },
  { alert: 'QuorumLevelArchiveBehind', series: both('archive_behind_seconds', '', '1000x60'), minutes: 6 },
  { alert: 'QuorumLevelArchiveFails', series: { 'quorum_level_archive_failing{instance="b"}': '1x60' }, minutes: 6 },
  ...['0x60', '1x5 stale'].map((values) => ({ alert: 'QuorumLevelNobodyArchives', series: both('archive_running', '', values), minutes: 25 })),
  { alert: 'QuorumLevelExchangeHeld', series: both('exchange_status', ',exchange="e",status="held"', '1x60'), minutes: 2 },
  { alert: 'QuorumLevelExchangeFails', series: both('exchange_failing', ',exchange="e"', '1x60'), minutes: 16 },
  { alert: 'QuorumLevelExchangeFails', series: both('exchange_links', ',exchange="e",state="disconnected"', '1x60'), minutes: 16 },
  { alert: 'QuorumLevelExchangeBehind', series: both('exchange_lag_seconds', ',exchange="e"', '1000x60'), minutes: 16 },
  { alert: 'QuorumLevelClocksWrong', series: { 'quorum_level_time_ahead_seconds{instance="a"}': '3600x60' }, minutes: 6 }
]

test('each alert of the manual comes when it should, and none comes when all is well', { timeout }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorum-level-alerts-'))
  t.teardown(() => { rmSync(folder, { recursive: true }) })
  const file = join(folder, 'alerts.test.yml')
  const names = [...readFileSync(rules, 'utf8').matchAll(/- alert: (\w+)/g)].map(([, name]) => name as string)
  t.deepEqual([...new Set(cases.map(({ alert }) => alert))].sort(), [...names].sort(), 'all are tried')

  /** Which alerts come at a time, promtool tells only by what it did not expect. */
  const comes = ({ series, minutes }: Omit<Case, 'alert'>): string[] => {
    const input = Object.entries({ ...well, ...series }).map(([series, values]) => ({ series, values }))
    const expected = names.map((alertname) => ({ eval_time: `${minutes}m`, alertname, exp_alerts: [] }))
    // JSON is YAML, too.
    writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [{ interval: '1m', input_series: input, alert_rule_test: expected }] }))
    const { status, output } = promtool(['test', 'rules', file])
    const come = names.filter((alertname) => output.includes(`alertname="${alertname}"`))
    if ((status === 0) !== (come.length === 0)) t.fail(output)
    return come
  }
  t.deepEqual(comes({ series: {}, minutes: 40 }), [], 'all is well')
  const recovered = {
    ...both('info', ',cluster="c",role="member"', '1x20 stale'),
    ...both('info', ',cluster="d",role="member"', '_x21 1x40')
  }
  t.deepEqual(comes({ series: recovered, minutes: 25 }), [], 'the members are another cluster now')
  const [dead, gone] = [{ 'up{instance="gone"}': '1x5 0x50' }, 'quorum_level_info{instance="gone",cluster="c",role="member"}']
  t.deepEqual(comes({ series: { ...recovered, ...dead, [gone]: '1x5 stale' }, minutes: 45 }), [], 'without one that is dead')
  const observer = Object.fromEntries(Object.entries({
    info: [',cluster="e",role="observer"', 1],
    status: [',status="ready"', 1],
    members: ['', 2],
    live_members: ['', 2],
    peer_connected: [',peer="far"', 0]
  }).map(([name, [labels, value]]) => [`quorum_level_${name}{instance="o"${labels}}`, `${value}x60`]))
  t.deepEqual(comes({ series: observer, minutes: 40 }), [], 'an observer reaches some of the members, and nobody asks these')
  const closed = Object.fromEntries(Object.entries({
    info: [',cluster="c",role="member"', 1],
    status: [',status="ready"', 0],
    members: ['', 3],
    live_members: ['', 2],
    peer_connected: [',peer="gone"', 0]
  }).map(([name, [labels, value]]) => [`quorum_level_${name}{instance="c"${labels}}`, `${value}x60`]))
  t.deepEqual(comes({ series: closed, minutes: 40 }), [], 'one has left, and knows nothing of what came then')
  for (const { alert, ...conditions } of cases) t.deepEqual(comes(conditions), [alert], alert)
})
