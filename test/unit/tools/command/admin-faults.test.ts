/** The admin commands where connections, processes and proxies fail; and on the directories of stopped nodes. */
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { get } from 'node:http'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { commands } from '../../../../bin/commands.ts'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { Replicator } from '../../../../index.ts'
import { AdminClient } from '../../../../lib/tools/command/admin/client.ts'
import { withShadow } from '../../../../lib/tools/command/admin/shadow.ts'
import { run as runLine } from '../../../../lib/tools/command/run.ts'
import { adminLimits, CONTENT_TYPE } from '../../../../lib/add-ons/http-api/protocol.ts'
import { Reply } from '../../../../lib/add-ons/http-api/reply.ts'
import { MemoryPool, RequestMemory } from '../../../../lib/add-ons/http-api/request-memory.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { copyKey, encodeMark } from '../../../../lib/store/layout.ts'
import { deskOf, fill, serve, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'
import { bundle } from '../../../support/cluster/compile.ts'
import { runCommand } from '../../../support/run-command.ts'
import { createTrio, Switchboard } from '../../replicator/trio.ts'

const timeout = 60_000
const ENTRY = '{"key":"a","value":"1"}\n'

function begin (response: ServerResponse): ServerResponse {
  return response.writeHead(200, { 'content-type': CONTENT_TYPE })
}

const cuts: Record<string, (response: ServerResponse) => void> = {
  'the connection breaks': response => { begin(response).write(ENTRY, () => { response.destroy() }) },
  'a proxy ends the reply between lines': response => { begin(response).end(ENTRY) },
  'a proxy ends it in the last line': response => { begin(response).end(`${ENTRY}{"end":{}`) },
  'the reply is empty': response => { begin(response).end() },
  'the node fails': response => { begin(response).end(`${ENTRY}{"error":{"message":"broken\\u001b[2J"}}\n`) },
  'a page answers': response => { response.writeHead(200, { 'content-type': 'text/html' }).end('{"end":{}}\n') }
}

test('a stream that is cut is never a result', { timeout }, async (t) => {
  const [{ run, pipe, folder }, real] = await Promise.all([deskOf(t), startNode(t)])
  const file = join(folder, 'old.ndjson')
  await writeFile(file, 'the last dump')
  for (const [name, cut] of Object.entries(cuts)) {
    const node = await serve(t, (request, response) => { request.resume().on('end', () => { cut(response) }) })
    const lines = [`dump ${node}`, `dump ${node} ${file} -y`, `dump ${node} ${join(folder, 'new')}`, `scan ${node}`, `scan ${node} --count`, `get ${node} a`, `del ${node} --all -y`]
    const ended = await Promise.all(lines.map(line => run(line)))
    t.deepEqual(ended.map(({ code, stderr }) => [code, stderr.includes('\u001b')]), lines.map(() => [2, false]), name)
    t.deepEqual([await readFile(file, 'utf8'), (await readdir(folder)).sort()], ['the last dump', ['old.ndjson', 'token']])
    t.equal((await pipe(ended[0]?.stdout ?? '', `load ${real.node} - -y`)).code, 2, 'a pipeline notices it')
  }
})

test('a write says whether it may have happened', { timeout }, async (t) => {
  const [{ run }, { db, replicator }] = await Promise.all([deskOf(t), startNode(t)])
  const listener = monitor(replicator, { adminToken: TOKEN })
  let fail: (response: ServerResponse) => void = () => {}
  const node = await serve(t, (request, response) => {
    // These routes are asked before the write.
    if (/\/(get|token)$/.test(request.url!)) listener(request, response)
    else request.resume().on('end', () => { fail(response) })
  })
  await db.put('k', 'v')
  const failures: Array<[typeof fail, string]> = [
    [response => { response.destroy() }, 'unknown'],
    [response => { begin(response).end() }, 'unknown'],
    [response => { response.writeHead(504).end() }, 'unknown'],
    [response => { response.writeHead(413).end() }, 'aborted']
  ]
  for (const [failure, outcome] of failures) {
    fail = failure
    for (const line of [`put ${node} k w -y --json`, `del ${node} k -y --json`]) {
      const ended = await run(line)
      t.deepEqual([ended.code, valuesOf(ended)[0].error.outcome], [2, outcome])
      t.match(ended.stderr, outcome === 'unknown' ? /\nThe outcome is unknown: / : /\nNothing was changed/)
    }
  }
  const [port] = await freePorts(1)
  t.match((await run(`put 127.0.0.1:${port} k v`)).stderr, /ECONNREFUSED.*\nNothing was changed/)
})

test('a write that the cluster has not decided is unknown', { timeout }, async (t) => {
  const [a, b] = createTrio(t, { writeTimeoutMs: 300, logger: { ...console, debug () {}, info () {}, warn () {} } })
  const [node, { run }] = await Promise.all([serve(t, monitor(a.replicator, { adminToken: TOKEN })), deskOf(t)])
  await Promise.all([a.replicator.ready(), b.replicator.ready()])
  while (await a.db.put('first', '1').then(() => false, () => true));
  for (const { disk } of [a, b]) void disk.hang()
  const ended = await run(`put ${node} k v --json`)
  t.deepEqual([ended.code, valuesOf(ended)[0].error.code, valuesOf(ended)[0].error.outcome], [2, 'LEVEL_TIMEOUT', 'unknown'])
  for (const { disk } of [a, b]) disk.resume()
})

test('a redirect is not followed, and a login goes beside the token', { timeout }, async (t) => {
  const { run } = await deskOf(t)
  let visits = 0
  const elsewhere = await serve(t, (request, response) => { response.end(String(++visits)) })
  for (const status of [301, 302, 307, 308]) {
    const node = await serve(t, (request, response) => { response.writeHead(status, { location: `http://${elsewhere}/` }).end() })
    t.match((await run(`members ${node}`)).stderr, /redirects to another address/)
  }
  t.equal(visits, 0)
  const listener = monitor((await startNode(t)).replicator, { adminToken: TOKEN })
  const guarded = await serve(t, (request, response) => {
    if (request.headers.authorization === `Basic ${btoa('ann:s3cret')}`) listener(request, response)
    else response.writeHead(401).end()
  })
  t.equal((await run(`members ann:s3cret@${guarded}`)).code, 0)
  t.equal((await run(`members ann:wrong@${guarded}`)).stderr, `quorum-level: http://${guarded}: the response is not from an admin route (HTTP 401 Unauthorized)\n`)
})

test('a watch whose node shuts down says where to resume, and misses nothing', { timeout }, async (t) => {
  const [a, b] = createTrio(t, { minConsensus: 1 }, new Switchboard())
  const [one, other] = await Promise.all([a, b].map(({ replicator }) => serve(t, monitor(replicator, { adminToken: TOKEN }))))
  const { run, token } = await deskOf(t)
  const stderr = new PassThrough()
  const watching = runLine(commands, ['watch', one as string, 'k', ...token], { stdout: new PassThrough(), stderr })
  await once(stderr, 'readable')
  await a.replicator.close()
  t.equal(await watching, 2)
  await b.db.put('k', 'meanwhile')
  const [, since = ''] = /add --since (\w+)\n/.exec(await text(stderr.end())) ?? []
  t.match((await run(`watch ${other} k --limit 1 --since ${since}`)).stdout, /\tput\tk\tmeanwhile\n$/)
})

test('the command reads no faster than its output is taken', { timeout }, async (t) => {
  const { token } = await deskOf(t)
  const line = `${JSON.stringify({ key: 'k', value: 'x'.repeat(2 ** 16) })}\n`
  let reply = null as ServerResponse | null
  const node = await serve(t, (request, response) => { reply = begin(response) })
  const stdout = new PassThrough()
  const running = runLine(commands, ['dump', node, ...token], { stdout, stderr: new PassThrough() })
  let sent = 0
  for (let turns = 0; turns < 200 && sent < 1000; await nextTurn()) {
    if (reply === null) continue
    turns = reply.writableNeedDrain ? turns + 1 : 0
    if (turns === 0) { reply.write(line); sent++ }
  }
  t.ok(sent < 1000 && stdout.writableLength < 4 * line.length, `the node could send ${sent} lines`)
  reply?.end('{"end":{}}\n')
  const all = text(stdout)
  t.equal(await running, 0)
  stdout.end()
  t.equal((await all).length, sent * line.length)
})

test('silence ends a command, and a reader that stalls loses its connection', { timeout }, async (t) => {
  const { token } = await deskOf(t)
  const before = { ...adminLimits }
  t.teardown(() => { Object.assign(adminLimits, before) })
  Object.assign(adminLimits, { silenceMs: 50, heartbeatMs: 5, stallMs: 50 })
  for (const listener of [() => {}, (request: unknown, response: ServerResponse) => { begin(response).flushHeaders() }]) {
    const client = await AdminClient.of(await serve(t, listener), { 'token-file': token[1] })
    const error = await client.call('del', { key: 'k' }).catch(error => error)
    t.deepEqual([error.code, error.outcome, /no answer for/.test(error.message)], ['LEVEL_CONNECTION_LOST', 'unknown', true])
  }

  let onReply: (reply: Reply) => void = () => {}
  const replying = new Promise<Reply>(resolve => { onReply = resolve })
  const node = await serve(t, (request, response) => { onReply(new Reply(response, new RequestMemory({ rights: 'admin' } as never, new MemoryPool()))) })
  const [response] = await once(get(`http://${node}`, { agent: false }), 'response') as [IncomingMessage]
  t.match(String((await once(response, 'data'))[0]), /^\n+$/, 'a reply with nothing to say sends heartbeats')
  response.pause().on('error', () => {})
  const reply = await replying
  const flood = async (): Promise<never> => { for (;;) await reply.send([{ value: 'x'.repeat(2 ** 20) }], reply.signal) }
  t.equal(await flood().catch(({ name }) => name), 'AbortError')
  reply.end({ end: {} })
  response.destroy()
})

/** Names, times and contents of all that is in a directory. */
async function fingerprintOf (directory: string): Promise<string[]> {
  return await Promise.all(['.', ...await readdir(directory, { recursive: true })].sort().map(async name => {
    const found = await stat(join(directory, name))
    const content = found.isFile() ? createHash('sha1').update(await readFile(join(directory, name))).digest('hex') : ''
    return `${name} ${found.mtimeMs} ${found.ctimeMs} ${content}`
  }))
}

/** A node that has stopped, with some keys in tables and one only in LevelDB's log. */
async function stoppedNode (directory: string, sublevel?: string): Promise<void> {
  const root = new ClassicLevel(directory)
  const db = sublevel === undefined ? root : root.sublevel(sublevel)
  await Replicator(db as ClassicLevel).ready()
  await fill(db as never, '!users!', 3000, 'x'.repeat(100))
  await root.compactRange('', '~')
  await (db as ClassicLevel).put('last', '1')
  await root.close()
}

test('a stopped node is read, and not changed in any way', { timeout }, async (t) => {
  const { folder } = await deskOf(t)
  const [directory, wrapped] = [join(folder, 'a'), join(folder, 'b')]
  await Promise.all([stoppedNode(directory), stoppedNode(wrapped, 'shop')])
  // What a crash in a compaction leaves: LevelDB takes these numbers again.
  const highest = Math.max(...(await readdir(directory)).map(name => parseInt(name) || 0))
  for (let i = 1; i <= 5; i++) await writeFile(join(directory, `${String(highest + i).padStart(6, '0')}.ldb`), 'half a table')
  const before = await fingerprintOf(directory)

  const got = await runCommand(['get', directory, 'last'])
  t.deepEqual([got.code, got.stdout], [0, '1\n'])
  t.match(got.stderr, /has the writes up to position \d+; the cluster may have newer ones\n$/)
  t.equal((await runCommand(['scan', directory, '--reverse', '--limit', '2', '--keys'])).stdout, 'last\n!users!02999\n')
  t.equal(valuesOf(await runCommand(['dump', directory, '--sublevel', 'users'])).length, 3000)
  t.equal((await runCommand(['get', directory, `${'ff'.repeat(8)}01`, '--key-encoding', 'hex'])).code, 1, "the node's own records")
  t.equal((await runCommand(['scan', wrapped, '--count'])).stdout, '3001\n', 'nor those of a replicated sublevel')
  t.deepEqual(await fingerprintOf(directory), before)

  await withShadow(directory, async shadow => {
    const db = new ClassicLevel(directory)
    await Replicator(db).ready()
    await db.put('last', '2')
    await db.close()
    t.equal(String(await shadow.get('last' as never, { keyEncoding: 'utf8', valueEncoding: 'utf8' })), '1', 'the node starts meanwhile')
  })
  const compacted = withShadow(directory, async () => {
    const db = new ClassicLevel(directory)
    await db.clear({ lt: 'a' })
    await db.compactRange('', '~')
    await db.close()
  })
  t.match(await compacted.then(() => '', ({ message }) => message), /is in use/, 'and if it deletes a table, the read fails')
})

test('a directory without a state of the database is refused', { timeout }, async (t) => {
  const { folder } = await deskOf(t)
  const directory = join(folder, 'a')
  await stoppedNode(directory)
  const db = new ClassicLevel<Uint8Array, Uint8Array>(directory, { keyEncoding: 'view', valueEncoding: 'view' })
  await db.put(copyKey, encodeMark())
  await db.close()
  t.match((await runCommand(['scan', directory])).stderr, /only a part of a copy.*LEVEL_INCOMPLETE/)
  t.equal((await runCommand(['scan', folder])).code, 2)
  t.deepEqual((await readdir(folder)).sort(), ['a', 'token'])
})

test('as a process: a closed pipe ends it quietly, and neither that nor a signal leaves files', { timeout }, async (t) => {
  const { folder, token } = await deskOf(t)
  const [directory, temporary] = [join(folder, 'a'), join(folder, 'tmp')]
  await Promise.all([stoppedNode(directory), mkdir(temporary)])
  const program = join(bundle({ main: 'bin/quorum-level.ts' }), 'main.js')
  const start = (...words: string[]) => spawn(process.execPath, [program, ...words], { env: { ...process.env, TMPDIR: temporary } })

  const head = start('scan', directory)
  await once(head.stdout, 'readable')
  t.equal((await readdir(temporary)).length, 1)
  head.stdout.destroy()
  const [stderr, ended] = await Promise.all([text(head.stderr), once(head, 'exit')])
  t.deepEqual([ended, stderr.replace(/^.* newer ones\n/, ''), await readdir(temporary)], [[0, null], '', []])

  const replicator = Replicator(new MemoryLevel())
  const backup = archive(replicator, join(folder, 'backup'))
  await backup.flush()
  await replicator.close()
  const verify = start('verify', join(folder, 'backup'))
  verify.stdout.destroy()
  t.deepEqual(await once(verify, 'exit'), [141, null], 'a verdict that nobody has read is no success')

  const node = await serve(t, (request, response) => { begin(response).write(ENTRY, () => { dump.kill('SIGINT') }) })
  const dump = start('dump', node, join(temporary, 'dump'), ...token)
  t.deepEqual([await once(dump, 'exit'), await readdir(temporary)], [[null, 'SIGINT'], []])
})
