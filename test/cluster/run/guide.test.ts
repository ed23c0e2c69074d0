/** The commands of docs/existing-programs.md work as they are printed, on three hosts. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Test } from 'tape'
import test from 'tape'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import { installFromNpm } from '../../support/from-npm.ts'
import { commandPath } from '../../support/program/machines.ts'
import type { Host } from '../../support/standby/network.ts'
import { guide, startSite } from '../../support/standby/site.ts'
import { tempDirectory } from '../../support/toolkit.ts'

const [FORWARDED_PORT, PORT] = [8000, 8080]

/** A folder with dynalite, and the command `quorum-level`. */
async function install (t: Test): Promise<{ project: string, env: Record<string, string> }> {
  const project = await tempDirectory(t)
  symlinkSync(join(installFromNpm('dynalite-4.0.0', ['dynalite@4.0.0']), 'node_modules'), join(project, 'node_modules'))
  writeFileSync(join(project, 'quorum-level'), `#!/bin/sh\nexec "${process.execPath}" "${commandPath()}" "$@"\n`, { mode: 0o755 })
  const env = { PATH: `${project}:${process.env.PATH}`, npm_config_offline: 'true', npm_config_update_notifier: 'false', ID: '', ARCHIVE: join(project, 'archive') }
  return { project, env }
}

function makeHome (home: string): void {
  mkdirSync(home, { recursive: true })
  for (const name of ['secret', 'token']) writeFileSync(join(home, name), `the-${name}-of-this-test-0123456789\n`)
}

test('dynalite is adopted, moved, stopped, migrated and restarted, survives its machine, and goes back to plain Level', { timeout: 900_000 }, async t => {
  const { project, env } = await install(t)
  const site = await startSite(t, project)
  const { hosts, hosts: [first, second, third], until } = site
  for (const { folder } of hosts) makeHome(join(folder, 'app'))
  const shell = ({ name }: Host, script: string): string[] => ['unshare', '--uts', 'sh', '-ec', `hostname ${name}; cd app; ${script}`]
  const complete = async (host: Host, block: string): Promise<string> => {
    const child = host.spawn(shell(host, guide.block(block)), env)
    const [[code], stdout, stderr] = await Promise.all([once(child, 'exit'), text(child.stdout!), text(child.stderr!)])
    t.equal(code, 0, `${block} ${stderr}`)
    return stdout
  }
  const startPlain = (): ChildProcess => site.launch(first, shell(first, `exec ../../node_modules/.bin/dynalite --path ./data --port ${PORT}`))
  const supervisors = new Map<Host, ChildProcess>()
  const start = async (host: Host, block = 'run'): Promise<void> => {
    supervisors.set(host, site.launch(host, shell(host, `exec ${guide.block(block)}`), env))
    const monitor = await site.forward(host.name, 9000)
    await until(() => fetch(`http://127.0.0.1:${monitor}/readyz`, { method: 'HEAD' }).then(({ ok }) => ok, () => false))
  }

  let url = ''
  const callAt = async ({ name }: Host, port: number): Promise<void> => { url = `http://127.0.0.1:${await site.forward(name, port)}` }
  await callAt(first, PORT)
  const call = (action: string, body: object): Promise<any> => until(() => fetch(url, {
    method: 'POST',
    body: JSON.stringify({ TableName: 'items', ...body }),
    headers: {
      'content-type': 'application/x-amz-json-1.0',
      'x-amz-target': `DynamoDB_20120810.${action}`,
      'x-amz-date': '20270101T000000Z',
      authorization: 'AWS4-HMAC-SHA256 Credential=none, SignedHeaders=host, Signature=none'
    }
  }).then(response => response.ok && response.json(), () => false))
  const put = (id: string): Promise<unknown> => call('PutItem', { Item: { id: { S: id } } })

  const plain = startPlain()
  await call('CreateTable', {
    BillingMode: 'PAY_PER_REQUEST',
    KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }]
  })
  await put('before')
  await site.stop(plain, 'SIGTERM')
  env.ID = /--cluster (\w+)/.exec(await complete(first, 'adopt'))?.[1] ?? ''
  await Promise.all(hosts.map(host => start(host)))
  await callAt(third, FORWARDED_PORT)
  await put('replicated')
  const standbys = (count: number): Promise<unknown> => until(async () => {
    const { program } = await (await fetch(`http://127.0.0.1:${await site.forward(second.name, 9000)}/status.json`)).json() as Status
    return program?.state === 'running' && program.standbys.length === count
  })
  await standbys(2)
  await complete(third, 'switchover')
  t.equal(await site.active(PORT), second)
  await complete(first, 'restart')
  t.equal(await site.active(PORT), second)
  await put('moved')
  await site.stop(supervisors.get(second), 'SIGKILL')
  await put('taken over')
  await start(second)

  await complete(first, 'stop')
  t.same(await Promise.all(hosts.map(({ name }) => site.accepts(name, PORT))), [false, false, false])
  await complete(second, 'start')
  writeFileSync(join(third.folder, 'app/migrate.js'), `import { Level } from 'level'
    const db = new Level('./data')
    const [key, value] = (await db.iterator().all()).find(([, value]) => value.includes('"before"'))
    await db.put(key, value.replace('"before"', '"before, migrated"'))`)
  await complete(third, 'migration')

  t.equal(await site.stop(supervisors.get(third), 'SIGTERM'), 0)
  for (const folder of ['app/data', 'node']) rmSync(join(third.folder, folder), { recursive: true })
  await start(third, 'third machine')
  await standbys(1)
  const victim = await site.active(PORT)
  await callAt(victim === first ? second : first, FORWARDED_PORT)
  await site.stop(supervisors.get(victim), 'SIGKILL')
  await put('with a small third machine')
  await start(victim)

  await complete(first, 'export')
  for (const host of hosts) await site.stop(supervisors.get(host), 'SIGTERM')
  startPlain()
  await callAt(first, PORT)
  const expected = ['before, migrated', 'moved', 'replicated', 'taken over', 'with a small third machine']
  t.same((await call('Scan', {})).Items.map(({ id }: any) => id.S).sort(), expected)
})

test('three nodes on one machine are green, take the admin token, and forward', { timeout: 900_000 }, async t => {
  const { project, env } = await install(t)
  const site = await startSite(t, project)
  const [host] = site.hosts
  const shell = (n: number, script: string): string[] => ['sh', '-ec', `cd n${n}/app; N=${n}; ${script}`]
  const output = (script: string): Promise<string> => text(host.spawn(shell(1, script), env).stdout!)
  for (const n of [1, 2, 3]) makeHome(join(host.folder, `n${n}/app`))
  env.ID = /--cluster (\w+)/.exec(await output(`${guide.block('adopt').trim()} --name n1 --allow-empty`))?.[1] ?? ''
  for (const n of [1, 2, 3]) site.launch(host, shell(n, `exec ${guide.block('one machine')}`), env)
  const status = await site.until(async () => {
    const answer = JSON.parse(await output('quorum-level status 127.0.0.1:9001 --json') || '{}')
    return answer.health === 'good' && answer.program.standbys.length === 2 && answer
  })
  t.same(status.nodes.map(({ self }: any) => self !== null), [true, true, true], "the page has each node's figures")
  t.match(await output('quorum-level members 127.0.0.1:9001 --token-file token'), /n3/)
  for (const n of [1, 2, 3]) t.match(await output(`'${process.execPath}' -e "fetch('http://127.0.0.1:800${n}').then(one => one.text()).then(console.log)"`), /healthy/)
})
