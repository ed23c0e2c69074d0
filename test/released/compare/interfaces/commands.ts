/** The exit codes of command lines, and their output for machines. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tape'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { runCommand } from '../../../support/run-command.ts'
import { defer } from '../../../support/toolkit.ts'
import type { Build } from './build.ts'
import type { Observations } from './observations.ts'
import { record, reduceLines } from './observations.ts'
import { openShop, secrets, startWatch } from './shop.ts'
import { openTrio } from './trio.ts'

interface Details {
  /** The release that first has this command or flag. */
  readonly since?: string
  readonly stdin?: string
  /** The output has measurements, so only the names and types of its fields are compared. */
  readonly shape?: true
  /** Runs the executable in a process of its own. `'until it prints'` then sends SIGTERM. */
  readonly process?: 'to its end' | 'until it prints'
}

/**
 * `URL` is the monitor, `TOKEN` the flag with the admin token, `NODE` both, `PEER` the node's address, and `DIR` its folder.
 * `FREE` is a free port, and `POSITION` that of a watch of `k/` before the first line.
 */
type Line = string | [line: string, details: Details]

const shape = true
const dumped = '{"key":"loaded/1","value":"one"}\n'

const whileRunning: readonly Line[] = [
  '', '--help', '--version', 'no-such-command', 'get --help', 'get', 'get NODE k/1 --no-such-flag',
  'demo --nodes 0 --data DIR/demo',

  ['status URL --json', { shape }], 'status URL', 'status URL/elsewhere --json',
  ['check URL --json', { shape }], 'check URL/elsewhere --json',
  ['members NODE --json', { shape }], 'members URL --token-file DIR/reader --json',
  'locks NODE --json',
  'remove NODE nobody --yes --json', 'remove NODE a --force --json', 'recover NODE --json',
  ['scrub NODE --json', { shape }], 'scrub NODE --overwritten --json', 'scrub NODE --acknowledge --json',

  'get NODE k/1 --json', 'get NODE missing --json', 'get NODE missing', 'get NODE session --json', 'get NODE bytes --json',
  'get NODE größe --raw', 'get NODE ann --sublevel users --local --json', 'get URL k/1 --token-file DIR/wrong --json',
  'get NODE 6b2f31 --key-encoding hex --value-encoding base64 --json', 'get NODE zz --key-encoding hex --json',
  ['get NODE k/1 --json', { process: 'to its end' }], ['get NODE missing --json', { process: 'to its end' }],
  'scan NODE --prefix k/ --json', 'scan NODE --gt k/1 --lte k/3 --reverse --limit 1 --json', 'scan NODE --prefix none --json',
  'scan NODE --gte k/ --lt k/3 --keys --json', 'scan NODE --sublevel users --count --json', 'scan NODE --limit 0 --json',
  'watch NODE k/1 --since nonsense --json',
  'dump NODE --prefix k/', 'dump NODE --sublevel users --local', 'dump NODE --prefix session --ttl --json',
  'dump NODE DIR/users.ndjson --sublevel users --json', 'dump NODE DIR/users.ndjson --sublevel users --json',

  'tables NODE --json', 'tables NODE --csv', 'tables NODE orders --check --json', 'tables NODE missing --check --json',
  'rows NODE orders --json', 'rows NODE orders 1 --json', 'rows NODE orders 99 --json', 'rows NODE orders 99',
  'rows NODE missing --json', 'rows NODE people red ann --json', 'rows NODE orders --csv', 'rows NODE people --csv',
  'rows NODE orders --csv --separator ; --decimal-mark , --verbatim', 'rows NODE orders --index missing --json',
  'rows NODE orders --index byStatus --eq open --gt 11 --json', 'rows NODE orders --index byStatus --eq none --json',
  'rows NODE orders --index byPlaced --gte 2020-01-02 --lte 2020-01-03 --json', 'rows NODE orders --gte 1,000 --json',
  'rows NODE orders --reverse --limit 2 --json', 'rows NODE orders --after nonsense --json',
  'rows NODE people --eq red --prefix b --json', 'rows NODE orders --contains QUOTES --field note --json',
  "sql NODE 'select status, sum(total) as total, count(*) as n from orders group by all order by all' --json",
  "sql NODE 'from orders order by id' --csv", "sql NODE 'from people order by name' --json", "sql NODE 'from missing' --json",
  "sql NODE 'select id from orders order by id' --output DIR/ids.csv --json",
  'queues NODE --json', 'queues NODE mail --limit 2 --json', 'queues NODE missing --json',

  ['verify DIR/archive --json', { shape }], ['verify DIR/archive --quick --allow-unencrypted --json', { shape }],
  'verify DIR/missing --json',
  ['restore DIR/archive DIR/restored --to filled --json', { shape }], 'restore DIR/archive DIR/restored --json',
  'restore DIR/archive DIR/other --to no-such-checkpoint --json', 'restore DIR/archive DIR/other --branch none --json',

  'put NODE new 1 --json', 'put NODE new 2 --json', 'put NODE new 3 --yes --json', 'put NODE new 4 --if-absent --json',
  ['put NODE piped - --ttl 1d --json', { stdin: 'two\nlines\n' }], 'get NODE piped --json', 'put NODE new 5 --ttl soon --json',
  'del NODE new --json', 'del NODE new --yes --json', 'del NODE new --yes --json', 'del NODE --prefix k/ --yes --json',
  'del NODE --yes --json', 'del NODE --sublevel users --all --yes --json',
  'load NODE DIR/users.ndjson --sublevel users --yes --json', 'load NODE DIR/users.ndjson --sublevel users --if-absent --ttl --yes --json',
  ['load NODE - --yes --json', { stdin: dumped }], 'load NODE DIR/missing --yes --json', 'scan NODE --sublevel users --json',
  'rows NODE orders 1 --set status=paid --json', 'rows NODE orders 1 --set status=paid --unset note --yes --json',
  'rows NODE orders 1 --set status=lost --yes --json', 'rows NODE orders 99 --set status=paid --yes --json',
  'rows NODE people red ann --set zip=00999 --yes --json', 'rows NODE orders 2 --delete --yes --json',
  'rows NODE people --insert {"team":"blue","name":"cy","email":"cy@example.com"} --yes --json',
  'rows NODE people --insert {"team":"blue","name":"di","email":"cy@example.com"} --yes --json',
  ['rows NODE people red bob --replace - --yes --json', { stdin: '{"team":"red","name":"bob"}' }],
  'rows NODE orders --json', 'rows NODE people --json',
  'restore-range DIR/archive NODE --to filled --prefix k/ --dry-run --json',
  'restore-range DIR/archive NODE --to filled --prefix k/ --yes --json',
  'restore-range DIR/archive NODE --to filled --table orders --eq 1 --overwrite --yes --json',
  'restore-range DIR/archive NODE --to filled --table missing --yes --json', 'scan NODE --prefix k/ --json',
  'del NODE --sublevel people --gte " --yes --json', 'tables NODE people --check --json',
  'tables NODE people --repair --yes --json',
  'queues NODE mail dead-1 --revive --json', 'queues NODE mail dead-2 missing --delete --yes --json',
  'queues NODE mail later --run-now --json', 'queues NODE mail --revive --all --yes --json', 'queues NODE --json',
  'watch NODE --prefix k/ --since POSITION --limit 1 --json', ['log DIR/db --json', { shape }],
  'erase NODE --prefix k/ --json', ['erase NODE --prefix k/ --yes --json', { shape }], 'erase NODE --yes --json',

  ['archive DIR/second PEER --data DIR/observer --secret-file DIR/members --keep 30d --json', { process: 'until it prints', shape }],
  'archive DIR/second PEER --keep soon --json',
  ['serve DIR/served --name s --bind 127.0.0.1 --port FREE --monitor off --json', { process: 'until it prints', shape }],
  ['serve DIR/served --port none --json', { process: 'to its end' }],

  ['adopt DIR/adopted --level DIR/app/program --json', { since: '1.2.0' }],
  ['adopt DIR/adopted --level DIR/app/program --allow-empty --json', { since: '1.2.0', shape }],
  ['run DIR/adopted --level DIR/app/program --json', { since: '1.2.0', process: 'to its end' }],
  ['program unpin NODE --json', { since: '2.0.0' }],
  ['exec DIR/adopted --json', { since: '2.0.0' }],
  ['export NODE DIR/exported --json', { since: '1.2.0' }]
]

const whenStopped: readonly Line[] = [
  'status URL', 'get NODE größe --json', 'put NODE late 1 --yes --json',
  'get DIR/db größe --json', 'get DIR/db missing --json', 'scan DIR/restored --prefix k/ --json', 'dump DIR/db --sublevel users',
  'log DIR/db --last 1', 'log DIR/served --from 1 --first 1', 'log DIR/missing --json'
]

/** In a cluster of three, whose monitors are `A`, `B` and `C`: by the number of members that still run. */
const inCluster: Record<number, readonly Line[]> = {
  3: [['check A B C --json', { shape }], 'check A A --json', ['members A TOKEN --json', { shape }], 'recover A TOKEN --yes --json'],
  2: ['remove A c TOKEN --json', 'remove A c TOKEN --yes --json', 'remove A c TOKEN --yes --json'],
  1: ['recover A TOKEN --json', ['recover A TOKEN --yes --json', { shape }]]
}

export const allLines = [...whileRunning, ...whenStopped, ...Object.values(inCluster).flat()]

export function wordsOf (line: Line): string[] {
  return (typeof line === 'string' ? line : line[0]).match(/'[^']*'|\S+/g)?.map(word => word.replace(/^'|'$/g, '')) ?? []
}

export async function observeCommands (t: Test, build: Build): Promise<Observations> {
  const shop = await openShop(t, build)
  const { directory, url } = shop
  for (const [name, secret] of Object.entries({ ...secrets, wrong: 'a-token-that-the-node-was-not-given' })) {
    await writeFile(join(directory, name), secret, { mode: 0o600 })
  }
  const watch = await startWatch(url, 'k/')
  await watch.lines.return(undefined)
  const placeholders: Record<string, string> = { URL: url, DIR: directory, PEER: `127.0.0.1:${shop.port}`, POSITION: watch.first.position }
  const observations: Observations = {}

  async function run (line: Line): Promise<void> {
    const [text, details] = typeof line === 'string' ? [line, {}] : line
    if (!build.has(details.since)) return
    const [free] = text.includes('FREE') ? await freePorts(1) : []
    const words = wordsOf(text.replace('NODE', 'URL TOKEN').replace('TOKEN', '--token-file DIR/admin'))
      .map(word => word.replace(/^[A-Z]+/, name => name === 'FREE' ? `${free}` : placeholders[name] ?? name))
    // `check` of 1.2.0 has no --token-file.
    if (words[0] === 'check') process.env.QUORUM_LEVEL_ADMIN_TOKEN = secrets.admin
    const { code, stdout, stderr } = details.process === undefined
      ? await runCommand(words, false, details.stdin, build.exports)
      : await runProcess(t, build, words, details.process === 'until it prints')
    delete process.env.QUORUM_LEVEL_ADMIN_TOKEN
    if (process.env.TRANSCRIPT !== undefined) t.comment(`${text}: exit code ${code}\n${stderr}`)
    const output = stdout.replaceAll(directory, 'DIR').replaceAll(url, 'URL')
    const isText = words.includes('--csv') || words.includes('--raw') || words[0] === 'dump'
    const forMachines = words.includes('--json') ? reduceLines(output, details.shape) : isText ? output : undefined
    record(observations, text, { code, stdout: forMachines })
  }

  for (const line of whileRunning) await run(line)
  observations['the file of sql --output'] = await readFile(join(directory, 'ids.csv'), 'utf8')
  await shop.close()
  for (const line of whenStopped) await run(line)

  const trio = await openTrio(t, build)
  Object.assign(placeholders, { A: trio.urls[0], B: trio.urls[1], C: trio.urls[2] })
  for (const running of [3, 2, 1]) {
    await trio.keepRunning(running)
    for (const line of inCluster[running]!) await run(line)
  }
  return observations
}

async function runProcess (t: Test, build: Build, words: string[], stopsIt: boolean): Promise<{ code: unknown, stdout: string, stderr: string }> {
  const child = spawn(process.execPath, [build.executable, ...words], { stdio: ['ignore', 'pipe', 'pipe'] })
  defer(t, () => child.kill('SIGKILL'))
  let [stdout, stderr] = ['', '']
  child.stdout.setEncoding('utf8').on('data', (text: string) => { stdout += text })
  child.stderr.setEncoding('utf8').on('data', (text: string) => { stderr += text })
  if (stopsIt) child.stdout.once('data', () => child.kill('SIGTERM'))
  const [code, signal] = await once(child, 'close')
  return { code: code ?? signal, stdout, stderr }
}
