/** The commands of docs/existing-programs.md work as they are printed, on three hosts behind nginx. */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Test } from 'tape'
import test from 'tape'
import { installFromNpm } from '../../support/from-npm.ts'
import { commandPath } from '../../support/program/machines.ts'
import { replaced } from '../../support/recipes.ts'
import type { Host } from '../../support/standby/network.ts'
import { guide, startSite } from '../../support/standby/site.ts'
import { tempDirectory } from '../../support/toolkit.ts'

const PORT = 8080

/** A folder with dynalite, and the command `quorum-level`. */
async function install (t: Test): Promise<{ project: string, env: Record<string, string> }> {
  const project = await tempDirectory(t)
  symlinkSync(join(installFromNpm('dynalite-4.0.0', ['dynalite@4.0.0']), 'node_modules'), join(project, 'node_modules'))
  writeFileSync(join(project, 'quorum-level'), `#!/bin/sh\nexec "${process.execPath}" "${commandPath()}" "$@"\n`, { mode: 0o755 })
  const env = { PATH: `${project}:${process.env.PATH}`, npm_config_offline: 'true', npm_config_update_notifier: 'false', ID: '' }
  return { project, env }
}

function makeHome (home: string): void {
  mkdirSync(home, { recursive: true })
  for (const name of ['secret', 'token']) writeFileSync(join(home, name), `the-${name}-of-this-test-0123456789\n`)
}

test('dynalite is adopted, survives its machine, and goes back to plain Level', { timeout: 900_000 }, async t => {
  const { project, env } = await install(t)
  const site = await startSite(t, project)
  const { hosts, hosts: [first], until } = site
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
  const start = async (host: Host, flags = ''): Promise<void> => {
    supervisors.set(host, site.launch(host, shell(host, `exec ${replaced(guide.block('run'), '-- npx', `${flags} -- npx`)}`), env))
    const monitor = await site.forward(host.name, 9000)
    await until(() => fetch(`http://127.0.0.1:${monitor}/readyz`, { method: 'HEAD' }).then(({ ok }) => ok, () => false))
  }

  await site.startNginx()
  const url = `http://127.0.0.1:${await site.forward('127.0.0.1', 80)}`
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
  await put('replicated')
  const victim = await site.active(PORT)
  await site.stop(supervisors.get(victim), 'SIGKILL')
  await put('taken over')
  await start(victim)
  // A person's shell goes on after a command has failed.
  const home = join(first.folder, 'app')
  mkdirSync(join(home, '../plain/data'), { recursive: true })
  const [refused] = await once(first.spawn(shell(first, `set +e; ${guide.block('export')}`), env), 'exit')
  t.same([refused, existsSync(join(home, 'data/CURRENT'))], [2, true], 'an earlier export is not taken for the refused one')
  rmSync(join(home, '../plain'), { recursive: true })
  for (const host of hosts) {
    t.equal(await site.stop(supervisors.get(host), 'SIGTERM'), 0)
    await start(host, '--node-only')
  }
  await complete(first, 'export')
  for (const host of hosts) await site.stop(supervisors.get(host), 'SIGTERM')
  startPlain()
  t.same((await call('Scan', {})).Items.map(({ id }: any) => id.S).sort(), ['before', 'replicated', 'taken over'])
})

test('three nodes on one machine are green, and take the admin token', { timeout: 900_000 }, async t => {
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
})
