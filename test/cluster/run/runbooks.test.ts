/** The manual's restores and `recover` bring a program back, with its `--file`, and through a pin. */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tape'
import test from 'tape'
import type { Machine, Site, Started } from '../../support/program/machines.ts'
import { commandPath, fill, SECRETS, site } from '../../support/program/machines.ts'
import { replaced } from '../../support/recipes.ts'
import { eventually, manual } from '../../support/toolkit.ts'

const timeout = 900_000
const WAIT_MS = 120_000
const FLAGS = ['--level', 'db', '--file', 'key.pem']
const recovery = manual('docs/recovery.md')
const backup = manual('docs/backup.md')
/** Only the first term writes. With PIN, it also writes an undeclared file. */
const PROGRAM = `const db = new ClassicLevel('db')
  if (await db.get('k') === 'adopted') {
    fs.writeFileSync('key.pem', 'second key')
    if (process.env.PIN) fs.writeFileSync('upload.txt', 'undeclared')
    await db.put('k', 'written')
  }
  console.log('has', await db.get('k'), 'and', fs.readFileSync('key.pem', 'utf8') + '.'); stay()`
const EXPECTED = 'written and second key'

interface Deployment extends Site {
  readonly supervisors: Started[]
  /** The machine that has run the first term. */
  readonly active: Machine
}

function start ({ folder }: Site, machine: Machine, archive: string, cluster?: string, env = {}): Started {
  return machine.install(PROGRAM).join({ flags: [...FLAGS, '--archive', join(folder, archive)], env }, cluster)
}

/** Resolves with the supervisor that has started the program, and what that has found. */
async function running (supervisors: readonly Started[]): Promise<[Started, string]> {
  const active = await eventually(() => {
    const ended = supervisors.find(({ hasExited }) => hasExited)
    return ended ?? supervisors.find(({ stdout }) => stdout.includes('has '))
  }, WAIT_MS)
  return [active, active.hasExited ? active.stderr : (await active.prints(/has (.*)\./))[1] as string]
}

async function deploy (t: Test, env = {}): Promise<Deployment> {
  const made = await site(t)
  const { folder, machines, machines: [first] } = made
  mkdirSync(join(folder, 'bin'))
  writeFileSync(join(folder, 'bin/quorum-level'), `#!/bin/sh\nexec "${process.execPath}" "${commandPath()}" "$@"\n`, { mode: 0o755 })
  await fill(join(first.home, 'db'), { k: 'adopted' })
  writeFileSync(join(first.home, 'key.pem'), 'first key')
  await first.adopt(FLAGS)
  const supervisors = machines.map(machine => start(made, machine, 'archive', undefined, env))
  const [active, found] = await running(supervisors)
  t.equal(found, EXPECTED)
  for (const machine of machines) await eventually(() => machine.isReady(), WAIT_MS)
  return Object.assign(made, { supervisors, active: machines[supervisors.indexOf(active)] as Machine })
}

/** Runs a block of the manual in the machine's working directory, with more flags for its last command. */
async function follow ({ folder }: Site, machine: Machine, block: string, flags = ''): Promise<Started> {
  writeFileSync(join(machine.home, 'token'), SECRETS.QUORUM_LEVEL_ADMIN_TOKEN)
  const script = `${block.trim().replace(/^npx /, '').replace('db1:9000', machine.monitor)} ${flags}`
  const shell = machine.plain(['sh', '-c', script], { ...SECRETS, PATH: `${join(folder, 'bin')}:${process.env.PATH}` })
  await shell.exited
  return shell
}

function loseDisk (machine: Machine): void {
  for (const path of [machine.directory, machine.home]) rmSync(path, { recursive: true })
  mkdirSync(machine.home)
}

/** Also waits until both others would take over. */
async function assertRestored (t: Test, { machines: [first] }: Site, supervisors: readonly Started[]): Promise<void> {
  t.equal((await running(supervisors))[1], EXPECTED)
  await eventually(async () => /runs on db\d\. Standbys: db\d, db\d/.test((await first.command(['status', first.monitor])).stdout), WAIT_MS)
  t.same(supervisors.map(({ hasExited }) => hasExited), [false, false, false])
}

/** Stops the cluster when the archive has the program's writes. */
async function stopArchived ({ folder, supervisors, machines: [first] }: Deployment): Promise<void> {
  const trial = join(folder, 'trial')
  await eventually(async () => {
    rmSync(trial, { recursive: true, force: true })
    await first.command(['restore', join(folder, 'archive'), trial])
    return (await first.command(['get', trial, 'k', '--sublevel', 'db'])).stdout.includes('written')
  }, WAIT_MS)
  await Promise.all(supervisors.map(supervisor => supervisor.stop()))
}

const idIn = ({ stdout }: Started): string => /cluster ([\da-f]{32})/.exec(stdout)?.[1] ?? 'none'

test('docs/recovery.md: a program is restored from its archive, on a new disk and two old ones', { timeout }, async t => {
  const made = await deploy(t)
  const { folder, machines, machines: [first, second, third] } = made
  await stopArchived(made)
  loseDisk(second)
  renameSync(first.directory, `${first.directory}.old`)
  const block = replaced(recovery.block('restore a program'), '/mnt/disk/backup/shop', join(folder, 'archive'))

  await follow(made, second, block.split('&&')[0] as string)
  const unadopted = start(made, second, 'new archive')
  t.equal(await unadopted.exited, 2)
  t.match(unadopted.stderr, /restored backup, run 'quorum-level adopt /)
  loseDisk(second)

  const restore = await follow(made, second, block, '--name db2')
  t.equal(await restore.exited, 0, restore.stderr)
  const cluster = idIn(restore)
  const withOldId = start(made, second, 'new archive')
  t.equal(await withOldId.exited, 2)
  t.match(withOldId.stderr, new RegExp(`give every machine --cluster ${cluster}\\. Only if .* rename`), 'the only copy is not moved first')
  const withOldDirectory = start(made, third, 'new archive', cluster)
  t.equal(await withOldDirectory.exited, 2)
  t.same(withOldDirectory.events('program-started'), [])
  renameSync(third.directory, `${third.directory}.old`)

  await assertRestored(t, made, machines.map(machine => start(made, machine, 'new archive', cluster)))
  await eventually(async () => (await first.command(['verify', join(folder, 'new archive')])).code === 0, WAIT_MS)
})

test('docs/deploying.md: a restored pin holds the program until it is removed', { timeout }, async t => {
  const made = await deploy(t, { PIN: 'yes' })
  const { folder, machines, machines: [first] } = made
  await stopArchived(made)
  machines.forEach(loseDisk)
  const block = manual('docs/deploying.md').block('run-restore')
    .replaceAll('runuser -u app -- /opt/quorum-level/node_modules/.bin/', '')
    .replaceAll('/var/lib/quorum-level/db', first.directory)
  const cluster = idIn(await follow(made, first, replaced(block, 'FOLDER', join(folder, 'archive')), '--name db1'))
  const supervisors = machines.map(machine => start(made, machine, 'new archive', cluster))
  for (const supervisor of supervisors) {
    t.match((await supervisor.until(() => supervisor.events('no-standby')[0])).message, /was restored, run 'quorum-level program unpin/)
  }
  t.match((await first.command(['status', first.monitor])).stdout, /runs nowhere\. It is pinned/)
  t.same(supervisors.flatMap(supervisor => supervisor.events('program-started')), [])
  const unpin = await follow(made, first, recovery.block('unpin'), '--yes')
  t.equal(await unpin.exited, 0, unpin.stderr)
  t.match(unpin.stdout + unpin.stderr, /upload\.txt/)
  await assertRestored(t, made, supervisors)
})

test('docs/backup.md: a pinned program is restored from the snapshot of its machine', { timeout }, async t => {
  const made = await deploy(t, { PIN: 'yes' })
  const { folder, machines, supervisors, active } = made
  // The files of a stopped process stand still, as they do for a snapshot.
  supervisors[machines.indexOf(active)]?.child.kill('SIGSTOP')
  const [disk, snapshot] = [join(folder, active.name), join(folder, 'snapshot')]
  t.equal(await active.plain(['cp', '-a', disk, snapshot]).exited, 0)
  await Promise.all(supervisors.map(supervisor => supervisor.kill()))
  machines.forEach(loseDisk)
  t.equal(await active.plain(['cp', '-a', `${snapshot}/.`, disk]).exited, 0)

  const first = start(made, active, 'new archive')
  // While the node opens, the command names it too, but not in a row.
  const row = new RegExp(`^${active.name} +member `, 'm')
  await eventually(async () => row.test((await follow(made, active, backup.block('snapshot position'))).stdout), WAIT_MS)
  const recover = await follow(made, active, backup.block('snapshot recover'))
  t.equal(await recover.exited, 0, recover.stderr)
  const others = machines.filter(machine => machine !== active).map(machine => start(made, machine, 'new archive', idIn(recover)))
  const [holder, found] = await running([first, ...others])
  t.same([holder === first, found, existsSync(join(active.home, 'upload.txt'))], [true, EXPECTED, true])
  await eventually(async () => await (await follow(made, active, backup.block('snapshot position'))).exited === 0, WAIT_MS)
  await eventually(async () => (await active.command(['verify', join(folder, 'new archive')])).code === 0, WAIT_MS)
})

test('docs/recovery.md: the survivor of two lost disks keeps running through recover', { timeout }, async t => {
  const made = await deploy(t)
  const { machines, supervisors, active } = made
  const survivor = machines.find(machine => machine !== active) as Machine
  const lost = machines.filter(machine => machine !== survivor)
  const kept = supervisors[machines.indexOf(survivor)] as Started
  await eventually(async () => (await survivor.command(['members', survivor.monitor])).code === 0, WAIT_MS)
  await Promise.all(supervisors.filter(one => one !== kept).map(supervisor => supervisor.kill()))
  lost.forEach(loseDisk)
  const block = replaced(recovery.block('recover command'), ' db2:9000', '')
  await eventually(async () => !await survivor.isReady(), WAIT_MS)
  const recover = await follow(made, survivor, block, '--yes')
  t.equal(await recover.exited, 0, recover.stderr)
  // The old id must work too, since a unit restarts with it.
  const others = lost.map((machine, i) => start(made, machine, 'archive', i === 0 ? idIn(recover) : made.cluster))
  await assertRestored(t, made, [kept, ...others])
  t.match(String(kept.events('other-cluster')[0]?.message), /from before 'recover'/)
})
