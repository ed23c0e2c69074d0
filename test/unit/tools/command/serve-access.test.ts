/** The lists of secrets and the log of `quorum-level serve`. */
import { randomBytes } from 'node:crypto'
import { appendFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { kernelOf } from '../../../../lib/replicator/kernel/kernel.ts'
import { AccessList, clientSecrets, dataTokens } from '../../../../lib/tools/command/serve/access-list.ts'
import { clientsOf } from '../../../../lib/tools/command/serve/clients.ts'
import { dialError } from '../../../../lib/base/failed-attempt.ts'
import { NodeLog } from '../../../../lib/tools/command/serve/logger.ts'
import { warnOfOtherCluster } from '../../../../lib/tools/command/serve/warnings.ts'
import { startNode, TOKEN } from '../../../support/admin.ts'
import { runCommand } from '../../../support/run-command.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000
const [old, fresh] = ['0b7e5d1c9a3f48e2b6d0c4a8f1e3975d', '5f2a8c0e4b6d1937a5c3e1f0d8b6a492']
const base64 = (bytes: number): string => Buffer.concat([Buffer.from('xyz'), randomBytes(bytes - 3)]).toString('base64')
const windows = (lines: string[]): string => `\uFEFF${lines.join('\r\n')}\r\n`

/** How shells and editors save lines. */
const savers: Record<string, (...lines: string[]) => Buffer> = {
  unix: (...lines) => Buffer.from(`${lines.join('\n')}\n`),
  crlf: (...lines) => Buffer.from(`${lines.join('\r\n')}\r\n`),
  cr: (...lines) => Buffer.from(`${lines.join('\r')}\r`),
  padded: (...lines) => Buffer.from(lines.map(line => `  ${line} \n\n`).join('')),
  bom: (...lines) => Buffer.from(windows(lines)),
  utf16: (...lines) => Buffer.from(windows(lines), 'utf16le'),
  bigEndian: (...lines) => Buffer.from(windows(lines), 'utf16le').swap16()
}

function logOf (now = () => 0): { log: NodeLog, lines: any[] } {
  const lines: any[] = []
  return { lines, log: new NodeLog({ isJson: true, note: text => lines.push(JSON.parse(text)) }, 'a', now) }
}

test('each step of a rotation admits the clients that read their file as it is, also after a restart', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'clients')
  const db = new MemoryLevel()
  const replicator = Replicator(db, { secret: 'the secret of the members' })
  defer(t, () => db.close())
  const server = serve(replicator, { clients: [{ secret: old }] })
  const { address } = await replicator.listen({ host: '127.0.0.1', port: 0 })
  await replicator.ready()
  const open = (secret: Buffer) => connect({ peers: [`127.0.0.1:${address.port}`], secret, timeoutMs: 50_000 })
  for (const [name, save] of Object.entries(savers)) {
    for (const step of [[old], [old, fresh], [fresh]]) {
      await writeFile(file, save(...step))
      server.update(clientsOf(await new AccessList(clientSecrets, file, [], {}).read()))
      const clients = [old, fresh].map(secret => open(save(secret)))
      const outcomes = await Promise.all(clients.map(client => errorCode(client.get('a'))))
      t.deepEqual(outcomes, [old, fresh].map(secret => step.includes(secret) ? 'resolved' : 'LEVEL_UNAUTHORIZED'), name)
      t.equal(server.stats().secrets.filter(({ clients }) => clients > 0).length, server.stats().secrets.length, 'one count for each line')
      await Promise.all(clients.map(client => client.close()))
    }
  }
})

test('a secret that gets the right read-write in a rotation keeps its forms', { timeout }, async (t) => {
  const [file, secret] = [join(await tempDirectory(t), 'clients'), base64(32)]
  for (const [name, save] of Object.entries(savers)) {
    await writeFile(file, save(`${secret} read-write`, fresh))
    const [first] = await new AccessList(clientSecrets, file, [], {}).read()
    t.ok(first!.aliases.some(alias => alias.equals(save(secret))), name)
  }
})

test('a list with a malformed line is refused whole', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'list')
  const lines = [
    ' sublevel=invoices', 'sublevel=invoices read-only', 'read-only', '"sublevel=invoices"', 'Sublevel:invoices',
    `${fresh},read-only`, `${fresh};sublevel=a`, `${fresh}sublevel=a`, `${fresh} sublevel=`, `${fresh} ${old}x`,
    ...['{BILLING_SECRET}', '{BILLING_SECRET:-}', 'BILLING_CLIENT_SECRET', '(BILLING_SECRET)'].map(name => `$${name}`),
    '{{.Values.billing}}', '%BILLING_SECRET%', '<your-secret-goes-here>'
  ]
  const files = [
    ...lines.flatMap(line => Object.values(savers).map(save => save(old, line))),
    Buffer.concat([savers.unix!(old), Buffer.from(`${fresh}\r\n`, 'utf16le')]),
    Buffer.concat([savers.utf16!(old), savers.crlf!(fresh)])
  ]
  const accepted = []
  for (const bytes of files) {
    await writeFile(file, bytes)
    for (const kind of [clientSecrets, dataTokens]) {
      const said = await new AccessList(kind, file, [], {}).read().then(() => 'accepted', ({ message }) => message)
      if (!/line [23] of|must be text/.test(said) || said.includes(fresh)) accepted.push([bytes.toString(), said])
    }
  }
  t.deepEqual(accepted, [])
  const unusual = ['the-secret-for-read-only', '$2b$10$N9qo8uLOickgx2ZMRZo', '<k3J9x_Qp7Lm2Zr8Vt>', 'bG9uZyBlbm91Z2ggc2VjcmV0Cg==', 'a#secret#with#hashes']
  const read = await new AccessList(clientSecrets, undefined, [], { QUORUM_LEVEL_CLIENTS: unusual.join(' read-write\n') + ' read-write' }).read()
  t.deepEqual(read.map(({ secret }) => String(secret)), unusual)
})

test('a list that may be correct is in force, and its doubtful lines are logged', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'clients')
  const cases: Array<[entries: string[], doubtful: number[]]> = [
    [[old, '"k3J9x_Qp7Lm2Zr8Vt" read-write'], [2]],
    [[`${base64(48)} sublevel=shop`, `${base64(48)} read-only`], []],
    [[old, 'correct-horse-battery: read-only'], []],
    [[`${old} sublevel=tenant;`], [1]],
    [[old, `${base64(32)} read-only`], []]
  ]
  for (const [entries, doubtful] of cases) {
    await writeFile(file, `${entries.join('\n')}\n`)
    const list = new AccessList(clientSecrets, file, [], {})
    const { log, lines } = logOf()
    const words = entries.map(entry => entry.split(' ')[0]!)
    const read = await list.read()
    t.deepEqual(read.map(({ secret }) => String(secret)), words)
    t.deepEqual(read.map(({ readOnly }) => readOnly), entries.map(entry => entry.endsWith('read-only')))
    await list.follow(() => {}, log, AbortSignal.abort())
    t.deepEqual(lines.map(({ level, event, line }) => [level, event, line]), doubtful.map(line => ['warn', 'list-doubtful', line]))
    t.notOk(words.some(word => JSON.stringify(lines).includes(word)), 'no secret is logged')
  }
})

test('a changed file revokes each secret whose line it lacks, even if it is refused', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  const edits: Array<[lines: string[] | null, valid: string[]]> = [
    [null, []],
    [[], []],
    [[`# ${old}`, `# ${fresh}`], []],
    [[old, 'short'], [old]],
    [['reporting-services', old], [old]],
    [[`${old} # read-only`, `${fresh} sublevel=a`], [fresh]],
    [[old, `${fresh} sublevel=$a`], [old]],
    [[`${old} red-only`, `${fresh} sublevel=a`], [fresh]],
    [[`${old},read-only`, `${fresh} sublevel=a`], [fresh]],
    [[old, `${old} read-only`, `${fresh} sublevel=a`], [fresh]],
    [[old, `${fresh} sublevel=b`, 'short'], [old]],
    [[`${old}0`, `${fresh} sublevel=a`, 'short'], [fresh]]
  ]
  const cases = [clientSecrets, dataTokens].flatMap(kind => Object.entries(savers).flatMap(saver => edits.map(edit => ({ kind, saver, edit }))))
  await Promise.all(cases.map(async ({ kind, saver: [name, save], edit: [lines, valid] }, i) => {
    const [file, first, stop] = [join(directory, String(i)), save(old, `${fresh} sublevel=a`), new AbortController()]
    await writeFile(file, first)
    const list = new AccessList(kind, file, [], {})
    await list.read()
    const updates: string[][] = []
    await (lines === null ? rm(file) : writeFile(file, save(...lines)))
    const following = list.follow(entries => updates.push(entries.map(({ secret }) => String(secret))), logOf().log, stop.signal)
    defer(t, () => { stop.abort(); return following })
    await eventually(() => updates.length > 0)
    if (lines?.length === 0) t.deepEqual(await new AccessList(kind, file, [], {}).read(), [], 'a node starts with the empty file')
    await writeFile(file, first)
    await eventually(() => updates.length > 1)
    t.deepEqual(updates, [valid, [old, fresh]], `${kind.option}, ${name}: ${JSON.stringify(lines)}, and back`)
  }))
})

test('a line of ASCII that is appended to UTF-16 is refused, and revokes nothing', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'clients')
  await writeFile(file, savers.utf16!(old))
  const [list, { log, lines }, stop] = [new AccessList(clientSecrets, file, [], {}), logOf(), new AbortController()]
  await list.read()
  await appendFile(file, `${fresh}\n`)
  const following = list.follow(() => { t.fail('the secrets have changed') }, log, stop.signal)
  await eventually(() => lines.length > 0)
  stop.abort()
  await following
  t.match(lines[0].message, /Save it as UTF-8/)
})

test('no call takes an unexpanded variable as a secret or a token', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel(), { secret: old })
  defer(t, () => replicator.db.close())
  const names = ['{DATABASE_PASSWORD}', '(DATABASE_PASSWORD)\n', 'DATABASE_PASSWORD', '{{secrets.DATABASE}}'].map(name => `$${name}`)
  for (const secret of [...names, ...names.map(name => Buffer.from(name)), '"%DATABASE_PASSWORD%"']) {
    for (const call of [
      () => Replicator(new MemoryLevel(), { secret }),
      () => Replicator(new MemoryLevel(), { secret: [old, secret], consistency: 'eventual' }),
      () => exchange(replicator, { db: replicator.db.sublevel('notes'), secret }),
      () => serve(replicator, { clients: [{ secret }] }),
      () => monitor(replicator, { adminToken: secret }),
      () => monitor(replicator, { dataTokens: [{ token: secret }] }),
      () => live(replicator, { secret })
    ]) t.throws(call, /^TypeError: .* is the name of a variable/, String(call))
  }
})

test('a wrapped data token in a changed file gets no rights, and the other tokens keep theirs', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'tokens')
  const token = base64(72)
  const list = new AccessList(dataTokens, file, [], {})
  const { log, lines } = logOf()
  const stop = new AbortController()
  await writeFile(file, `${base64(48)}\n`)
  await list.read()
  await appendFile(file, `${token.slice(0, 64)}\n${token.slice(64)} read-only\n`)
  const following = list.follow(() => { t.fail('the tokens have changed') }, log, stop.signal)
  await eventually(() => lines.length > 0)
  stop.abort()
  await following
  t.equal(lines[0]?.event, 'list-refused')
})

test('a secret that is appended to a line without its newline changes nothing', { timeout }, async (t) => {
  const file = join(await tempDirectory(t), 'clients')
  await writeFile(file, old)
  const [list, { log, lines }, stop] = [new AccessList(clientSecrets, file, [], {}), logOf(), new AbortController()]
  await list.read()
  await appendFile(file, `${fresh}\n`)
  const following = list.follow(() => { t.fail('it took effect') }, log, stop.signal)
  await eventually(() => lines.length > 0)
  stop.abort()
  await following
  t.match(lines[0].message, /appended to line 1/)
  t.deepEqual([lines[0].event, lines[0].file], ['list-refused', file])
})

test('the admin commands read a token file as serve does', { timeout }, async (t) => {
  const [file, { node }] = [join(await tempDirectory(t), 'token'), await startNode(t)]
  for (const [name, save] of Object.entries(savers)) {
    await writeFile(file, save(TOKEN))
    t.equal((await runCommand(['members', node, '--token-file', file])).code, 0, name)
  }
})

test('the log names members, explains notready, and counts repeats', { timeout }, async (t) => {
  let now = 0
  const { log, lines } = logOf(() => now)
  const [a, b] = ['a'.repeat(32), 'b'.repeat(32)]
  const stats = { id: a, name: 'db1', status: 'notready' as const, waitingFor: '', peers: [{ id: b, name: 'db2' }] }
  log.stats = () => stats
  const event = (level: 'debug' | 'info' | 'warn', name: string, details: object): void => { log[level](`quorum-level (db1): ${name} ${JSON.stringify(details)}`) }
  const taken = (...fields: string[]): unknown[] => lines.splice(0).map(line => fields.map(field => line[field]))
  event('info', 'view', { epoch: 2, coordinator: b, live: [a, b] })
  t.deepEqual(taken('event', 'epoch', 'coordinator', 'live', 'ids'), [['view', 2, 'db2', ['db1', 'db2'], { [a]: 'db1', [b]: 'db2' }]])

  event('info', 'notready', { epoch: 2, waitingFor: '' })
  log.tick()
  t.deepEqual(taken(), [])
  stats.waitingFor = 'a majority'
  log.tick()
  for (let i = 0; i < 3; i++) event('warn', 'notready', { epoch: 2, waitingFor: 'a majority' })
  event('info', 'ready', { epoch: 2 })
  event('warn', 'notready', { epoch: 2, waitingFor: 'a majority' })
  t.deepEqual(taken('event', 'waitingFor', 'repeats'), [
    ['notready', 'a majority', undefined], ['notready', 'a majority', 3], ['ready', undefined, undefined], ['notready', 'a majority', undefined]
  ])

  for (; now < 180_000; now += 1000) {
    log.failure(Object.assign(new Error('No route'), { code: 'LEVEL_CONNECTION_LOST' }))
    log.tick()
  }
  log.flush()
  t.deepEqual(taken('code', 'repeats'), [undefined, 60, 60, 59].map(repeats => ['LEVEL_CONNECTION_LOST', repeats]))
  for (let i = 0; i < 2; i++) event('warn', 'admin del', { from: '127.0.0.1', keys: 1 })
  t.deepEqual(taken('event', 'route', 'keys'), [['admin', 'del', 1], ['admin', 'del', 1]], 'each change has its line')
})

test('a peer that starts later is no error, and one that is back is not reported again', { timeout }, async (t) => {
  let now = 0
  const { log, lines } = logOf(() => now)
  function pass (seconds: number, code?: 'LEVEL_CONNECTION_LOST' | 'LEVEL_UNAUTHORIZED'): string[] {
    for (const end = now + 1000 * seconds; now < end; now += 1000) {
      if (code !== undefined) log.failure(dialError(code, 'db2:3100', 'a reason', null))
      log.tick()
    }
    return lines.splice(0).map(({ level, repeats }) => repeats === undefined ? level : `${level}, repeated`)
  }
  const connect = (): void => { log.debug('quorum-level (db1): up {"peer":"b","name":"db2"}') }
  t.deepEqual(pass(1, 'LEVEL_UNAUTHORIZED'), ['error'])
  t.deepEqual(pass(45, 'LEVEL_CONNECTION_LOST'), ['info'])
  connect()
  t.deepEqual(pass(180), [])
  t.deepEqual(pass(30, 'LEVEL_CONNECTION_LOST'), ['error'])
  connect()
  t.deepEqual(pass(40, 'LEVEL_CONNECTION_LOST'), ['error, repeated'], 'that was another peer')
  connect()
  t.deepEqual(pass(180), [])
})

test("each line of the log has an event, and a program's logger gets only the text", { timeout }, async (t) => {
  const { log, lines } = logOf()
  const calls: unknown[][] = []
  const record = (...args: unknown[]): void => { calls.push(args) }
  for (const logger of [log, { debug: record, info: record, warn: record, error: record }]) {
    const db = new MemoryLevel()
    const replicator = Replicator(db, { logger })
    await replicator.ready()
    kernelOf(replicator)!.warn('Test once', { event: 'once', from: '127.0.0.1' })
    kernelOf(replicator)!.log('Test each time', { event: 'each' })
    kernelOf(replicator)!.warn('Test without fields')
    await db.close()
  }
  t.deepEqual(lines.filter(({ event }) => typeof event !== 'string'), [])
  t.deepEqual(
    lines.filter(({ message }) => message.startsWith('Test')).map(({ event, from }) => [event, from]),
    [['once', '127.0.0.1'], ['each', undefined], ['notice', undefined]]
  )
  t.deepEqual([...new Set(calls.map(args => args.length))], [1])
})

test('the log tells of another cluster than that of --cluster, once', { timeout }, async (t) => {
  const [{ replicator }, { log, lines }] = [await startNode(t), logOf()]
  const { cluster } = replicator.stats()
  for (const expected of ['', cluster, '0'.repeat(32)]) warnOfOtherCluster(replicator, expected, log)
  replicator.emit('ready')
  log.flush()
  t.deepEqual(lines.map(line => [line.level, line.cluster, line.expected]), [['warn', cluster, '0'.repeat(32)]])
})

test('with --json, the reason why serve cannot start is JSON', { timeout }, async (t) => {
  const { code, stderr } = await runCommand(['serve', 'data', '--prot', '1', '--json'])
  const { level, event, message } = JSON.parse(stderr)
  t.deepEqual([code, level, event, /Unknown option/.test(message)], [2, 'error', 'exit', true])
})
