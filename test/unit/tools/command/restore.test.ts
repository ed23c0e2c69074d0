/** What `restore` and `verify` print, and their exit codes. */
import { chmod, mkdir, mkdtemp, readdir, rm, writeFile, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, dump } from '../../../../lib/add-ons/archive/index.ts'
import { runCommand } from '../../../support/run-command.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000

async function scene (t: test.Test): Promise<{ root: string, folder: string, logs: string[] }> {
  const root = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(root, { recursive: true }) })
  const folder = join(root, 'backup')
  const replicator = Replicator(new MemoryLevel())
  const kept = archive(replicator, folder)
  for (const value of ['1', '2', '3']) {
    await replicator.db.put('a', value)
    await kept.flush()
    if (value === '2') await kept.checkpoint('before import')
  }
  await kept.close()
  await replicator.close()
  return { root, folder, logs: (await readdir(folder)).filter(name => name.includes('.log.')).sort().map(name => join(folder, name)) }
}

test('restore says how it has read --to, and both commands list checkpoints', { timeout }, async (t) => {
  const { root, folder, logs } = await scene(t)
  for (const flags of [[], ['--quick']]) {
    t.match((await runCommand(['verify', folder, ...flags])).stdout, /\n {2}checkpoint 'before import' at \S+Z, position \d+\n/)
  }
  const restore = async (to: string): Promise<string> => {
    const { code, stderr } = await runCommand(['restore', folder, await mkdtemp(join(root, 'db')), '--to', to])
    return `${code} ${stderr}`
  }
  t.match(await restore('before import'), /^0 Read 'before import' as the checkpoint at position \d+\n$/)
  t.match(await restore('0 seconds ago'), /^2 Read '0 seconds ago' as \S+Z \(.*GMT.*\)\n.*leave out --to/)
  const { branches: [{ moments: [{ to, fromPosition }] }] } = JSON.parse((await runCommand(['--json', 'verify', folder])).stdout)
  t.match(await restore(to.replace('T', ' ').replace('Z', ' +0000')), new RegExp(`^0 Read .* as ${to} `))
  t.match(await restore('2001-12-25 03:14:52 +0100'), /^2 Read .* as 2001-12-25T02:14:52.000Z .*does not have that moment/s)
  t.match(await restore('1798164892'), /^2 Read '1798164892' as position 1798164892\n/)
  t.match(await restore('01/02/2026'), /^2 .*ambiguous.*10 minutes ago.*LEVEL_INVALID_TIME/)
  t.match(await restore('before-import'), /^2 .*no checkpoint.*Its checkpoints: "before import"/)
  const marks = (await readdir(folder)).filter(name => name.includes('.mark.')).map(name => join(folder, name))
  for (const path of [...marks, ...logs]) await writeFile(path, 'damaged')
  t.match(await restore(String(fromPosition)), /^0 There may be a checkpoint called \d+, too: /)
})

test('verify tells the age of an archive that has stopped growing', { timeout }, async (t) => {
  const { now } = Date
  t.teardown(() => { Date.now = now })
  const { folder } = await scene(t)
  Date.now = () => now() + 72 * 3_600_000
  for (const flags of [[], ['--quick']]) {
    const { code, stdout } = await runCommand(['verify', folder, ...flags])
    t.deepEqual([code, stdout.split('\n').at(-2)], [0, 'Nothing is missing. The last write that can be restored is 72 h old'])
  }
})

test('restore closes its directory to other users', { timeout }, async (t) => {
  const { root, folder } = await scene(t)
  for (const mode of ['700', '750', '755']) {
    const directory = await mkdtemp(join(root, 'db'))
    await chmod(directory, mode)
    const { code, stderr } = await runCommand(['restore', folder, directory])
    t.deepEqual([code, stderr, ((await stat(directory)).mode & 0o777).toString(8)], [0, '', mode === '755' ? '750' : mode])
  }
})

test('verify ends with 1 for what is wrong, and with 2 for what it could not read', { timeout }, async (t) => {
  const { root, folder, logs } = await scene(t)
  const verify = async (...flags: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCommand(['verify', folder, ...flags])
    return `${code} ${stdout}${stderr}`
  }
  t.match(await verify(), /^0 .*Nothing is missing\. The last write that can be restored is [\d.,]+ (m?s|min) old\n$/s)
  process.env.QUORUM_LEVEL_KEY = 'ab'.repeat(32)
  try {
    t.match(await verify(), /^1 .*files are not encrypted.*--allow-unencrypted/s)
    t.match(await verify('--allow-unencrypted'), /^0 /)
    const { stdout } = await runCommand(['restore', folder, join(root, 'plain'), '--allow-unencrypted'])
    t.match(stdout, /not encrypted: \d+/)
  } finally {
    delete process.env.QUORUM_LEVEL_KEY
  }
  const [first = '', last = ''] = [logs[0], logs.at(-1)]
  await rm(last)
  await mkdir(last)
  t.match(await verify(), /^2 .*is unavailable.*could not be verified: 1 of its files/s)
  await writeFile(first, 'damaged')
  t.match(await verify(), /^1 .*Files are missing or damaged\. The last write that can be restored is [\d.,]+ (m?s|min) old\n$/s)
  t.match(await verify('--quick'), /^0 .*Only the names/s)
  await rm(first)
  t.match(await verify('--quick'), /^1 .*lacks files/s)
  t.match((await runCommand(['restore', folder, join(root, 'gap')])).stderr, /earlier moment with --to, or a history with --branch\./)
})

test('restore --without-ttl makes keys permanent', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const source = Replicator(new MemoryLevel())
  const kept = archive(source, join(root, 'backup'))
  await source.db.put('session', 'ann', { ttlMs: 3_600_000 })
  await kept.close()
  await source.close()
  for (const flags of [[], ['--without-ttl']]) {
    const directory = join(root, `db${flags.length}`)
    const { code, stdout } = await runCommand(['restore', join(root, 'backup'), directory, ...flags])
    const node = Replicator(new ClassicLevel(directory))
    const [{ value, ttlMs }] = (await Array.fromAsync(dump(node))).map(line => JSON.parse(line))
    await node.db.close()
    const isPermanent = flags.length > 0
    t.deepEqual([code, value, ttlMs === undefined, stdout.includes('1 key had a TTL')], [0, 'ann', isPermanent, isPermanent])
  }
})
