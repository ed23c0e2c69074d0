/** The usual slips with `adopt` and `run` work, or get a message that names their cause. */
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { fill, loneMachine, plainEntries, SECRETS, site } from '../../support/program/machines.ts'

const timeout = 600_000
const OTHER_ID = '0123456789abcdef'.repeat(2)

test('a slip is refused with its cause, and changes nothing', { timeout }, async t => {
  const { machines: [machine], peers: [peer] } = await site(t)
  await fill(join(machine.home, 'dbs/shop'), { k: 'v' })
  const run = 'run ../node --level dbs/shop'
  const slips: Array<[string, RegExp]> = [
    ['adopt ../node --level dbs', /--level \S+dbs\/shop, or .* --level-folder \S+dbs$/m],
    ['adopt ../node --level dbs --allow-empty', /--level-folder/],
    ['adopt ../node dbs/shop', /follow --level/],
    ['adopt --level dbs/shop', /DIR is a new directory for the node/],
    ['adopt dbs/shop', /DIR is for the node.* --level/],
    ['run --level dbs/shop -- true', /DIR is the directory of this machine's node/],
    ['run dbs/shop --level dbs/shop -- true', /needs a directory of its own/],
    ['run ../node -- true --level dbs/shop', /before the --/],
    [`${run} dynalite --path dbs/shop`, /its options go after --/],
    [`${run} -- true`, /first run 'quorum-level adopt'/],
    [`${run} ${peer} --cluster ${OTHER_ID} -- true`, /If no machine has run 'quorum-level adopt' yet.* rename/],
    [`${run} ${peer} --cluster ID -- true`, /--cluster .* that 'adopt' or a node has printed/],
    [`${run} 127.0.0.1 -- true`, /is like db1:3100/],
    [`${run} --archive= -- true`, /--archive/],
    [`${run} --archive none -- true`, /takes a folder or off, not 'none'/],
    [`${run} --stop-timeout off -- true`, /--stop-timeout takes a time with its unit/],
    [`${run} --stop-timeout 2d -- true`, /at most 24h/],
    [`${run} --health /up -- true`, /Without --forward, --health needs/],
    [`${run} --hang-timeout 0 -- true`, /takes off, or a time/]
  ]
  for (const [line, cause] of slips) {
    const { code, stderr } = await machine.command(line.split(' '))
    t.ok(code === 2 && cause.test(stderr), `${line}: ${stderr}`)
  }
  t.same([existsSync(machine.directory), await plainEntries(join(machine.home, 'dbs/shop'))], [false, { k: 'v' }])
  await machine.adopt(['--level', 'dbs', '--level', 'dbs/shop', '--allow-empty'])
})

test('OFF and ~ work, and another name, port or a bare script is named', { timeout }, async t => {
  const machine = (await loneMachine(t)).install("console.log('up'); stay()")
  const refusal = async (line: string): Promise<string> => (await machine.command(`run ../node --level db ${line}`.split(' '))).stderr
  t.match(await refusal('--name other -- true'), /add --name db1\. Only if .* move it away/)
  t.match(await refusal('--name db1 -- app.mjs'), /Put 'node' before a script/)

  writeFileSync(join(machine.home, 'token'), SECRETS.QUORUM_LEVEL_ADMIN_TOKEN)
  const env = { HOME: machine.home, QUORUM_LEVEL_ADMIN_TOKEN: '' }
  const supervisor = machine.alone({ flags: ['--level', 'db', '--hang-timeout', 'OFF', '--token-file=~/token'], env })
  await supervisor.prints(/up/)
  t.equal((await machine.command(['members', machine.monitor, '--token-file=~/token'], { env })).code, 0)

  const { machines: [other], peers: [own = '', peer = ''] } = await site(t)
  const cluster = await other.adopt()
  const misdirected = other.alone({ flags: [peer, '--level', 'db', '--cluster', cluster], command: ['true'] })
  const { message } = await misdirected.until(() => misdirected.events('other-port')[0])
  t.match(message, new RegExp(`listens on port ${own.split(':')[1]}, but the peers have`))
})

test('run needs an archive or off, from the flag or else from the variable', { timeout }, async t => {
  const machine = await loneMachine(t)
  const refused = machine.install("console.log('up')").alone({ env: { QUORUM_LEVEL_ARCHIVE: '' } })
  t.equal(await refused.exited, 2)
  t.match(refused.stderr, /Add --archive FOLDER.* or --archive off/)

  const folder = join(machine.home, '../archive')
  const env = { QUORUM_LEVEL_ARCHIVE: `${folder}\n` }
  await machine.once('', { env, flags: ['--level', 'db', '--archive', 'OFF'] })
  t.same([existsSync(folder), existsSync(join(machine.home, 'OFF'))], [false, false])
  await machine.once("await new ClassicLevel('db').put('k', 'v')", { env })
  t.equal((await machine.command(['verify', folder])).code, 0)
})
