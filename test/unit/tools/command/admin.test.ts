import { readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { commands } from '../../../../bin/commands.ts'
import { Replicator } from '../../../../index.ts'
import { archive, dump } from '../../../../lib/add-ons/archive/index.ts'
import { run as runLine } from '../../../../lib/tools/command/run.ts'
import { acquire } from '../../../../lib/add-ons/lock/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { deskOf, fill, serve, startNode, TOKEN, valuesOf } from '../../../support/admin.ts'
import { runCommand } from '../../../support/run-command.ts'
import { createMember, createTrio, Switchboard } from '../../replicator/trio.ts'

const timeout = 30_000
const silent = { debug () {}, info () {}, warn () {}, error () {} }
const view = { keyEncoding: 'view', valueEncoding: 'view' } as const

test('get and put: sublevels, binary keys and values, TTLs', { timeout }, async (t) => {
  const [{ db, replicator, node }, { run, pipe, token }] = await Promise.all([startNode(t), deskOf(t)])
  t.deepEqual(await run(`put ${node} ann Zoë --sublevel shop --sublevel users`), { code: 0, stdout: 'Wrote ann in the sublevel shop > users\n', stderr: '' })
  t.equal(await db.sublevel('shop').sublevel('users').get('ann'), 'Zoë')
  t.deepEqual(await run(`get ${node} ann --sublevel shop --sublevel users`), { code: 0, stdout: 'Zoë\n', stderr: '' })
  t.deepEqual(await run(`get ${node} ann`), { code: 1, stdout: '', stderr: 'There is no key ann\n' })
  t.deepEqual(await run(`get ${node} ann --json`), { code: 1, stdout: '{"key":"ann","value":null}\n', stderr: '' })

  const bytes = Buffer.from([0, 0x1b, 0xff, 0x0a])
  t.equal((await pipe(bytes, `put ${node} 00FF - --key-encoding hex`)).code, 0)
  t.deepEqual(Buffer.from(await db.get(Uint8Array.of(0, 255), view) as unknown as Uint8Array), bytes)
  t.equal((await run(`get ${node} AP8= --key-encoding base64`)).stdout, '"\\x00\\x1b\\xff\\n"\n')
  t.deepEqual(valuesOf(await run(`get ${node} 00ff --key-encoding hex --json`)), [{ key: '00ff', value: { base64: 'ABv/Cg==' } }])
  t.equal((await run(`get ${node} 00ff --key-encoding hex --value-encoding hex`)).stdout, '001bff0a\n')
  const raw = ['get', node, '00ff', '--key-encoding', 'hex', '--raw', ...token]
  const [file, terminal] = [new PassThrough(), Object.assign(new PassThrough(), { isTTY: true })]
  t.equal(await runLine(commands, raw, { stdout: file, stderr: new PassThrough() }), 0)
  t.equal(await runLine(commands, raw, { stdout: terminal, stderr: new PassThrough() }), 2, 'no raw bytes on a terminal')
  t.deepEqual([await buffer(file.end()), terminal.read()], [bytes, null])

  await run(`put ${node} flag on --ttl 2h`)
  t.ok(await replicator.timeLeft('flag') as number > 3_600_000)
  t.match((await run(`get ${node} flag`)).stderr, /^It expires in /)
  t.deepEqual(await run(`put ${node} flag off --if-absent`), { code: 1, stdout: 'flag exists\n', stderr: '' })
  t.equal(await db.get('flag'), 'on')
})

test('what destroys data says so, and needs a yes', { timeout }, async (t) => {
  const [{ db, node }, { run, ask, folder }] = await Promise.all([startNode(t), deskOf(t)])
  const file = join(folder, 'k.ndjson')
  await writeFile(file, '{"key":"k","value":"new"}')
  const plans: Array<[line: string, plan: RegExp]> = [
    [`put ${node} k new`, /^This replaces the value of k\n {2}old: old\n {2}new: new\n/],
    [`del ${node} k`, /^This deletes k\n {2}value: old\n/],
    [`del ${node} --prefix k`, /^This deletes all keys with the prefix k on http:.*: now 1 key\n {2}first: k\n/],
    [`del ${node} --all`, /^This deletes all keys on http:/],
    [`load ${node} ${file}`, /^This writes 1 entry of .* and overwrites the keys that exist\n/]
  ]
  for (const [line, plan] of plans) {
    await db.put('k', 'old')
    const unasked = await run(line)
    t.match(unasked.stderr, plan)
    t.match(unasked.stderr, /add --yes\n$/)
    const refused = [await ask('n\n', line), await ask('\n', line), await ask('', line)]
    t.deepEqual([unasked.code, ...refused.map(({ code }) => code), await db.get('k')], [2, 1, 1, 1, 'old'], line)
    for (const agree of [() => ask('Y\r\n', line), () => run(line, '--yes'), () => run(line, '-y')]) {
      await db.put('k', 'old')
      t.deepEqual([(await agree()).code, await db.get('k') === 'old'], [0, false])
    }
  }
})

test('wrong words change nothing', { timeout }, async (t) => {
  const [{ db, node }, { run, folder }] = await Promise.all([startNode(t), deskOf(t)])
  await db.sublevel('s').put('k', 'v')
  const wrong: Array<[words: string[], message: RegExp]> = [
    [['del', node, '-y'], /a key, a range such as --prefix, or --all/],
    [['del', node, '--sublevel', 's', '-y'], /a key, a range/],
    [['del', node, 'k', '--all', '-y'], /a key, a range/],
    [['del', node, '--prefix', '', '-y'], /--prefix is empty/],
    [['del', node, '--gt', '0x', '--key-encoding', 'hex', '-y'], /--gt is empty/],
    [['del', node, '--all', '--sublevel', '', '-y'], /The name of a sublevel/],
    [['get', node, 'k', '--sublevel', 'a!b'], /repeat --sublevel/],
    [['del', node, '--all', '--sublevel', 'ann!', '-y'], /Write 'a' for '!a!'/],
    [['get', node, '0g', '--key-encoding', 'hex'], /'0g' is not hex/],
    [['get', node, '0', '--key-encoding', 'hex'], /'0' is not hex/],
    [['get', node, 'k', '--key-encoding', 'json'], /takes utf8, hex or base64/],
    [['put', node, 'k', 'v', '--ttl', '30'], /with its unit/],
    [['put', node, 'ff'.repeat(9), 'v', '--key-encoding', 'hex'], /LEVEL_RESERVED_KEY\)\nNothing was changed/],
    [['dump', node, '--prefix', 'a', '--prefix', 'b'], /'--prefix' can be given only once/],
    [['scan', node, '--limit', '0'], /whole number/],
    [['scan', 'db1'], /an address like db1:9000, or the directory of a database, not 'db1'/],
    [['dump', node, folder], /is not a regular file/],
    [['load', node, join(folder, 'missing')], /cannot be read \(ENOENT\)/],
    [['load', node, '-'], /needs --yes/],
    [['watch', node, '--since', 'yesterday'], /^quorum-level: .* --since must be a position/],
    [['remove', node, 'b', '-y'], /a knows no member 'b'. Its members: a/],
    [['remove', node, 'a', '-y'], /ask another member/],
    [['recover', node, '-y'], /works: there is nothing to recover/],
    [['recover', node, node, '-y'], /the same node/]
  ]
  for (const [[name = '', ...words], message] of wrong) {
    const { code, stderr } = await run(name, ...words)
    t.ok(code === 2 && message.test(stderr), `${name} ${words.join(' ')}: ${stderr}`)
  }
  t.deepEqual(await db.iterator().all(), [['!s!k', 'v']])
})

test('the token comes from the environment or a file, and is never shown', { timeout }, async (t) => {
  const { node } = await startNode(t)
  const { QUORUM_LEVEL_ADMIN_TOKEN: before } = process.env
  const set = (token: string | undefined): void => {
    if (token === undefined) delete process.env.QUORUM_LEVEL_ADMIN_TOKEN
    else process.env.QUORUM_LEVEL_ADMIN_TOKEN = token
  }
  t.teardown(() => { set(before) })
  const cases = [[undefined, /set QUORUM_LEVEL_ADMIN_TOKEN, or add --token-file/], ['', /must have 16/], [`${TOKEN}!`, /missing or wrong/], [`${TOKEN}\n`, /^$/]] as const
  for (const [token, message] of cases) {
    set(token)
    const { stdout, stderr } = await runCommand(['members', node])
    t.ok(message.test(stderr) && !(stdout + stderr).includes(TOKEN), stderr)
  }
  set(undefined)
  for (const [needed, lines] of [['a data token or the admin token', ['rows a', 'rows a 1 --delete', 'sql show', 'tables', 'get a']], ['the admin token', ['members', 'tables a --check']]] as const) {
    for (const [name, ...words] of lines.map(line => line.split(' '))) {
      t.match((await runCommand([name!, node, ...words])).stderr, new RegExp(`needs ${needed}: .* started with that token`))
    }
  }
  t.equal((await runCommand(['members', node, '--token-file', TOKEN])).stderr, 'quorum-level: The file of --token-file could not be read (ENOENT)\n')
})

test('scan: bounds hold together, within the sublevel', { timeout }, async (t) => {
  const [{ db, node }, { run }] = await Promise.all([startNode(t), deskOf(t)])
  for (const key of ['a', 'b', 'b/1', 'b/2', 'c']) await db.sublevel('s').put(key, key.toUpperCase())
  for (const key of ['!r!a', '!s"', '!t!a']) await db.put(key, 'other')
  const cases = {
    '--limit 9': 'a b b/1 b/2 c',
    '--prefix b': 'b b/1 b/2',
    '--prefix b --gt b': 'b/1 b/2',
    '--gte b --lte b/1': 'b b/1',
    '--prefix b --lt z --reverse --limit 2': 'b/2 b/1',
    '--gte c --lt a': ''
  }
  for (const [bounds, keys] of Object.entries(cases)) {
    t.equal((await run(`scan ${node} --sublevel s --keys ${bounds}`)).stdout.trim().replaceAll('\n', ' '), keys, bounds)
  }
  t.equal((await run(`scan ${node} --sublevel s --prefix b/`)).stdout, 'b/1\tB/1\nb/2\tB/2\n')
  t.equal((await run(`scan ${node} --count --json`)).stdout, '{"count":8}\n')
  for (const key of [[1, 255], [1, 255, 255], [2], [255, 1]]) await db.put(Uint8Array.from(key), Uint8Array.of(), view)
  t.equal((await run(`scan ${node} --key-encoding hex --prefix 01ff`)).stdout, '01ff\t""\n01ffff\t""\n')
  t.equal((await run(`scan ${node} --key-encoding hex --prefix ff --keys`)).stdout, 'ff01\n')
})

test('stored text does not steer the terminal, nor forge a line', { timeout }, async (t) => {
  const [{ db, replicator, node }, { run }] = await Promise.all([startNode(t, { name: 'a\u009b' }), deskOf(t)])
  const evil = 'x\u001b[2J\u009b\u202e\r\nforged\t"'
  const watched = run(`watch ${node} --limit 1`)
  await acquire(replicator, evil)
  do await db.put(evil, evil); while (await Promise.race([watched, nextTurn(null)]) === null)
  const all = [await watched]
  for (const json of [[], ['--json']]) {
    for (const words of [['get', node, evil], ['scan', node], ['dump', node], ['locks', node], ['members', node], ['del', node, evil], ['put', node, evil, '1']]) {
      all.push(await run(words[0] as string, ...words.slice(1), ...json))
    }
  }
  for (const { stdout, stderr } of all) t.ok(/^[ -~\t\n]+$/.test(stdout + stderr) && !/^forged/m.test(stdout + stderr), stdout + stderr)
  t.equal((await run(`scan ${node} --keys`)).stdout, '"x\\x1b[2J\\x9b\\u202e\\r\\nforged\\t\\""\n')
  t.deepEqual(valuesOf(await run(`scan ${node} --json`)), [{ key: evil, value: evil }])
})

test('dump and load: the format of the library, in several writes, with progress', { timeout }, async (t) => {
  const [from, to, { run, ask, pipe, folder }] = await Promise.all([startNode(t), startNode(t, { writeBytesMax: 40_000 }), deskOf(t)])
  const users = from.db.sublevel('users')
  await fill(from.db, '!users!', 6000)
  await users.put(Uint8Array.of(255), Uint8Array.of(0, 254), view)
  await from.db.put('other', 'x')
  const file = join(folder, 'users.ndjson')
  const dumped = await ask('', `dump ${from.node} ${file} --sublevel users --ttl`)
  t.match(dumped.stdout, /has 6,001 entries/)
  t.match(dumped.stderr, /\d entries, .*\r.\[K$/, 'a counter, which is taken away')
  let expected = ''
  for await (const line of dump(from.replicator, { db: users })) expected += line
  t.ok(await readFile(file, 'utf8') === expected && (await run(`dump ${from.node} --sublevel users`)).stdout === expected)
  t.deepEqual([(await stat(file)).mode & 0o777, (await readdir(folder)).sort()], [0o600, ['token', 'users.ndjson']])
  t.match((await run(`dump ${from.node} ${file}`)).stderr, /^This replaces .*\n.*add --yes/)

  await to.db.put('!copy!00007', 'newer')
  const loaded = await ask('y\n', `load ${to.node} ${file} --sublevel copy --if-absent`)
  t.equal(loaded.stdout, 'Wrote 6,000 entries, and kept 1 key that existed\n')
  t.match(loaded.stderr, /checking \[#+\] 100 %.*loading \[#+-+\]/s)
  t.equal(await to.db.get('!copy!00007'), 'newer')
  t.deepEqual(valuesOf(await pipe(expected, `load ${to.node} - --sublevel copy --yes --json`)), [{ entries: 6001, written: 6001 }])
  t.ok((await run(`dump ${to.node} --sublevel copy`)).stdout === expected)

  const broken = `${expected}{"key":"last","val`
  await writeFile(file, broken)
  t.match((await run(`load ${from.node} ${file} --sublevel bad -y`)).stderr, /line 6002 does not end\nNothing was changed/)
  t.equal((await run(`scan ${from.node} --sublevel bad --count`)).stdout, '0\n')
  t.match((await pipe(broken, `load ${from.node} - --sublevel bad -y`)).stderr, /Before that, it wrote 5,000 entries\nThe change was partly applied/)
  t.deepEqual(valuesOf(await run(`del ${to.node} --sublevel copy --all -y --json`)), [{ deleted: 6001 }])
})

test('watch: from now on, and after a position', { timeout }, async (t) => {
  const [{ db, node }, { run, token }] = await Promise.all([startNode(t), deskOf(t)])
  const orders = db.sublevel('orders')
  await orders.put('before', '0')
  const [stdout, stderr] = [new PassThrough(), new PassThrough()]
  const watching = runLine(commands, ['watch', node, '--sublevel', 'orders', '--limit', '2', '--json', ...token], { stdout, stderr })
  t.equal(String(await new Promise(resolve => stderr.once('data', resolve))), 'Watching all keys in the sublevel orders\n')
  await db.put('elsewhere', '0')
  await orders.put('a', '')
  await orders.batch([{ type: 'del', key: 'a' }, { type: 'put', key: 'b', value: '2', ttlMs: 60_000 } as never])
  t.equal(await watching, 0)
  const [first, second] = valuesOf({ stdout: String(await buffer(stdout.end())) })
  t.deepEqual([first.changes, second.changes], [
    [{ type: 'put', key: 'a', value: '' }], [{ type: 'del', key: 'a' }, { type: 'put', key: 'b', value: '2', ttlMs: 60_000 }]
  ])
  const resumed = await run(`watch ${node} --sublevel orders --limit 1 --since ${first.position}`)
  t.equal(resumed.stdout, `${second.time}\tdel\ta\n${second.time}\tput\tb\t2\t(expires in 60 s)\n`)
  const other = await run(`watch ${node} --since ${first.position}`)
  t.deepEqual([other.code, other.stdout], [2, ''])
  t.match(other.stderr, /^quorum-level: .*Changes were missed/)
})

for (const level of [2, 3] as const) {
  test(`locks: holders and waiters, at level ${level}`, { timeout }, async (t) => {
    const [a, b, c] = createTrio(t, { minConsensus: 1, level, logger: silent })
    const [node, { run }] = await Promise.all([serve(t, monitor(a.replicator, { adminToken: TOKEN })), deskOf(t)])
    t.equal((await run(`locks ${node}`)).stdout, 'No lock is held\n')
    await a.db.sublevel('locks').put('door/1', 'of the user')
    const [held] = await Promise.all([acquire(b.replicator, 'mail/é'), acquire(c.replicator, 'mail')])
    const next = acquire(c.replicator, 'mail/é')
    const list = async (): Promise<unknown[]> => valuesOf(await run(`locks ${node} --json`)).map(({ name, holder, waiting }) => [name, holder.id, waiting])
    const [idB, idC] = [b, c].map(({ replicator }) => replicator.stats().id)
    while ((await list()).flat().at(-1) === 0) await nextTurn()
    t.deepEqual(await list(), [['mail', idC, 0], ['mail/é', idB, 1]])
    t.equal((await run(`del ${node} --all -y`)).stdout, 'Deleted 1 key\n', 'deleting all keys spares the locks')
    await held.release()
    await next
    t.deepEqual(await list(), [['mail', idC, 0], ['mail/é', idC, 0]])
  })
}

test('on an observer, a witness and a node with eventual consistency', { timeout }, async (t) => {
  const [board, { run }] = [new Switchboard(), await deskOf(t)]
  const options = { minConsensus: 0, consistency: 'strong', logger: silent } as const
  const [member, witness, observer] = [
    createMember(t, board, 1, [2], options),
    createMember(t, board, 2, [1], { ...options, role: 'witness' }),
    createMember(t, board, 3, [1], { role: 'observer', logger: silent })
  ]
  const [ofWitness, ofObserver] = await Promise.all([witness, observer].map(async ({ replicator }) => {
    await replicator.ready()
    return await serve(t, monitor(replicator, { adminToken: TOKEN }))
  }))
  await member.db.put('k', 'of the member')
  t.equal((await run(`get ${ofObserver} k`)).stdout, 'of the member\n', 'an observer is not stale')
  for (const words of ['', ' --local']) t.match((await run(`scan ${ofWitness}${words}`)).stderr, /LEVEL_WITNESS/)
  const eventual = await startNode(t, { consistency: 'eventual' } as never)
  for (const node of [ofObserver, eventual.node]) {
    t.equal((await run(`put ${node} new 1`)).code, 0)
    t.equal((await run(`scan ${node} --prefix n`)).stdout, 'new\t1\n')
    t.equal((await run(`del ${node} --prefix n -y`)).stdout, 'Deleted 1 key\n')
  }
})

test('remove and recover: they ask, and recover needs every survivor', { timeout }, async (t) => {
  const [board, { run, ask }] = [new Switchboard(), await deskOf(t)]
  const ports = [1, 2, 3, 4, 5, 6]
  const nodes = ports.map(port => createMember(t, board, port, ports, { name: `n${port}`, minConsensus: 1, logger: silent }))
  await Promise.all(nodes.map(({ replicator }) => replicator.ready()))
  const [one, two] = await Promise.all(nodes.slice(0, 2).map(({ replicator }) => serve(t, monitor(replicator, { adminToken: TOKEN }))))
  const connected = async (node = one): Promise<number> => (await run(`members ${node}`)).stdout.match(/member +(live|not live)/g)?.length ?? 0
  while (await connected() < 6) await nextTurn()
  const declined = await ask('n\n', `remove ${one} n6`)
  t.match(declined.stderr, /removes n6 \(live.*\nIt is running, and will stop.\nThat leaves 5 members: n1, n2, n3, n4, n5\n/)
  t.deepEqual([declined.code, await connected()], [1, 6])
  t.equal((await ask('y\n', `remove ${one} n6`)).stdout, 'Removed n6\n')

  while (nodes[1]?.replicator.stats().members.length !== 5) await nextTurn()
  for (const port of [3, 4, 5]) board.unplug(port)
  while (await connected() > 2 || await connected(two) > 2) await nextTurn()
  t.match((await run(`recover ${one} -y`)).stderr, /n2 is connected to n1, and so a survivor: name its monitor/)
  t.match((await run(`recover ${one} ${two}`)).stderr, /of n1, n2, without n3, n4, n5.*add --yes/s)
  t.match((await run(`recover ${one} ${two} -y`)).stdout, /has these members: n1, n2\n$/)
  t.equal((await run(`put ${two} k v`)).code, 0)
})

test('restore-range: shows what is missing, and brings it back', { timeout }, async (t) => {
  const [{ db, replicator, node }, { run, folder }] = await Promise.all([startNode(t), deskOf(t)])
  const path = join(folder, 'backup')
  const backup = archive(replicator, path)
  await fill(db, '!orders!', 300)
  await db.put('!orders!soon', 'gone', { ttlMs: 3_600_000 } as never)
  await db.put('other', 'old')
  await backup.flush()
  await backup.checkpoint('before')
  await db.clear()
  await db.put('!orders!00001', 'newer')
  await backup.close()
  const line = `restore-range ${path} ${node} --sublevel orders`
  t.match((await run(`${line} --to before --dry-run`)).stdout, /there were 301 keys in the sublevel orders. Now missing: 300, changed: 1\nIt would write 300 keys/)
  t.match((await run(`${line} --to before`)).stderr, /This writes 300 keys .* keeps the changed ones\n.*add --yes/)
  t.equal((await run(`${line} --prefix x --to before -y`)).code, 1, 'a range that had no keys')
  for (const bound of ['prefix', 'gt', 'gte']) {
    t.match((await run(`${line} --${bound}= --to before --overwrite -y`)).stderr, /is empty. To restore all keys/, 'an unset variable')
  }
  t.deepEqual(await db.keys().all(), ['!orders!00001'])
  t.equal((await run(`${line} --to before -y`)).stdout, 'Wrote 300 keys\n')
  t.deepEqual(await db.getMany(['!orders!00001', '!orders!00299', 'other']), ['newer', 'v', undefined])
  t.ok(await replicator.timeLeft('!orders!soon') !== null, 'with its TTL')
  t.equal(valuesOf(await run(`${line} --to before --overwrite -y --json`))[0].written, 1)
  t.equal(await db.get('!orders!00001'), 'v')

  await db.clear()
  await table(replicator, 'orders').ready()
  const warning = 'The indexes of a table were not updated: call check() to repair them\n'
  t.equal((await run(`${line} --to before -y`)).stdout, 'Wrote 301 keys\n', 'values that are no rows need no entries')
  const file = join(folder, 'rows.ndjson')
  await writeFile(file, '{"key":"!orders!a","value":"{}"}\n{"key":"!other!a","value":"{}"}\n')
  t.equal((await run(`load ${node} ${file} -y`)).stdout, `Wrote 2 entries\n${warning}`, 'a load says that it bypasses them')
})

test('recover tells a node that is still opening to wait', { timeout }, async (t) => {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => { open = resolve })
  const db = new (class extends MemoryLevel { async _open (): Promise<void> { await opened } })()
  const replicator = Replicator(db, { name: 'a', logger: silent })
  const [node, { run }] = await Promise.all([serve(t, monitor(replicator, { adminToken: TOKEN })), deskOf(t)])
  t.teardown(async () => {
    open()
    await db.close()
  })
  t.match((await run('members', node)).stdout, /^a is /, 'it has no row yet')
  const { code, stderr } = await run('recover', node, '-y')
  t.equal(code, 2)
  t.match(stderr, /a knows no members yet/)
})
