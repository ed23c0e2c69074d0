/** The advice of `run` about the program's directories, scripts, ports and limits works as printed. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import type { Saying } from '../../../support/program/advice.ts'
import { adviceTest, pasted, saying } from '../../../support/program/advice.ts'
import { plainEntries } from '../../../support/program/machines.ts'
import { defer } from '../../../support/toolkit.ts'

adviceTest('directories move, and new ones are added', async (operator, t) => {
  const { db1, db3 } = operator
  operator.flags.push('--level-folder', 'dbs')
  await operator.fill('dbs/a')
  await operator.adopt()
  await operator.startAll()
  await operator.stop(operator.db2)

  const unknown = await operator.refusal(await operator.start(operator.db2, ['--level', 'more']), saying('To add an empty'))
  await operator.type(/run: (.*)/.exec(unknown)?.[1] ?? '', db3)
  operator.flags.push('--level', 'more')
  const directories = ["dbs/it's/a", 'dbs/a', 'moved', 'more', 'cache']
  operator.install({ directories })
  await operator.start(operator.db2, ['--node-only'])
  const shifted = await operator.read(await operator.start(db1), saying('If the directory is really new'))
  await operator.type(/run: (.*)/.exec(shifted)?.[1] ?? '', db3)

  const undeclared = saying('If that is the new path of an adopted directory')
  const moved = await operator.read(await operator.start(db1), undeclared)
  operator.flags.splice(0, 2, ...pasted(moved, /give it to (--level) or/), `db=${pasted(moved, /directory (\S+),/)[0]}`)
  const cache = await operator.read(await operator.start(db1), undeclared)
  t.match(cache, /gone after each takeover/)
  operator.flags.push(...pasted(cache, /give it to (--local)/), ...pasted(cache, /directory (\S+),/))
  await operator.fill('dbs/index')
  const real = await operator.refusal(await operator.start(db1), saying('If it is only a cache'))
  operator.flags.push(...pasted(real, /declare it with (--local)/), ...pasted(real, /(\S+) holds a real/))
  await operator.start(db1)
  await operator.stop(operator.db2)
  await operator.takeOver({ "dbs/it's/a": 'db1', 'dbs/a': 'dbs/a by db1', moved: 'db by db1', more: 'db1', cache: '' })
})

adviceTest('a migration runs once, between a stop and a start', async (operator, t) => {
  const { db1 } = operator
  await operator.adopt()
  writeFileSync(join(db1.home, 'migrate.cjs'), `const db = new (require('classic-level').ClassicLevel)('db')
    db.get('k').then(value => db.put('k', value + ' migrated'))`)
  const plain = String(await plainEntries(join(db1.home, 'db')))
  const repeated = await operator.read(await operator.start(db1, [], { command: ['true'] }), saying('To run a script only once'))
  t.ok(plain.includes(`${saying('such as a migration, use').phrase} 'quorum-level exec'`))
  const [, ...exec] = pasted(repeated, /use '(quorum-level exec)'/)
  const migrate = () => db1.start([...exec, db1.directory, '--', process.execPath, 'migrate.cjs'])

  const supervisor = await operator.start(db1)
  await supervisor.prints(/has/)
  const running = await operator.refusal(migrate(), saying('The program is not stopped'))
  await operator.type(`${/run '(.*?)'/.exec(running)?.[1]} --yes`)
  t.equal(await migrate().exited, 0)
  const stopped = await operator.read(supervisor, saying('The program is stopped until'))
  await operator.type(`${/until '(.*?)'/.exec(stopped)?.[1]} NODE`)
  await operator.takeOver({ db: 'db migrated by db1' })
})

adviceTest('the ports are corrected, slip by slip', async (operator, t) => {
  const { db1, db2 } = operator
  await operator.adopt()
  const [port = 0, target = 0, second = 0, taken = 0, standbyPort = 0] = await freePorts(5)
  const obstacle = createServer().listen(taken, '127.0.0.1')
  defer(t, () => { obstacle.close() })
  await once(obstacle, 'listening')
  const slip = async (message: Saying, ...flags: string[]): Promise<string> =>
    await operator.refusal(await operator.start(db1, flags), message)
  /** The examples have fixed ports, which may be in use here. */
  const withOwnPorts = (words: string[]): string[] =>
    words.map(word => word.replace(/\b8000\b/, String(port)).replace(/\b8080\b/, String(target)))

  const form = withOwnPorts(pasted(await slip(saying('--forward takes [IP:]'), '--forward', String(target)), /like (\S+),/))
  const loop = await slip(saying('would lead to itself'), '--forward', `${target}:${target}`)
  const forward = withOwnPorts(pasted(loop, /like (--forward \S+)/))
  t.same(forward, ['--forward', ...form])
  await slip(saying('Give each a PORT of its own'), ...forward, '--forward', `${port}:${second}`)
  await slip(saying('must differ: both have'), '--forward', `${db1.monitor.split(':')[1]}:${target}`)
  await slip(saying('--forward cannot listen on'), '--forward', `${taken}:${target}`)

  const url = withOwnPorts(pasted(await slip(saying('--health takes a path'), '--health', 'health'), /like (\S+)/))
  t.same(withOwnPorts(pasted(await slip(saying('Without --forward, --health'), '--health', '/health'), /like (\S+)/)), url)
  await slip(saying('--health asks only this machine'), '--health', `http://other.invalid:${target}/health`)
  await slip(saying("--health needs the program's own port"), ...forward, '--health', `http://127.0.0.1:${port}/health`)
  const limit = pasted(await slip(saying('--stop-timeout takes at most'), '--stop-timeout', '2d'), /at most (\S+)/)

  const code = `await sleep(3000)
    const server = (await import('node:http')).createServer((_, response) => response.end('served'))
    await once(server.listen(${target}, '127.0.0.1'), 'listening')`
  operator.install({ code })
  const health = ['--health', ...url]
  const slow = saying('if it needs longer to start, raise')
  const closed = await operator.read(await operator.start(db1, [...forward, '--hang-timeout', '1s']), saying('. Check --forward, or'))
  const silent = await operator.read(await operator.start(db1, [...health, '--hang-timeout', '1s']), saying('. Check --health, or'))
  for (const message of [closed, silent]) t.ok(message.includes(slow.phrase))
  operator.flags.push(...health, ...pasted(closed, /raise (--[\w-]+)/), '60s', '--stop-timeout', ...limit)
  await (await operator.start(db1, forward)).prints(/has/)
  await operator.start(db2, ['--forward', `${standbyPort}:${target}`])
  await operator.takeOver()
  t.equal(await (await fetch(`http://127.0.0.1:${standbyPort}`)).text(), 'served')
})

adviceTest('Node.js gets the flags that the program and the supervisor need', async operator => {
  const { db1, db2 } = operator
  await operator.adopt()
  operator.install({
    code: `const batch = Array.from({ length: 150_000 }, (_, i) => ({ type: 'put', key: 'k', value: 'batch' }))
      await dbs.db.batch(batch).catch(() => {})`
  })
  const confined = [process.execPath, '--permission', '--allow-fs-read=*', '--allow-fs-write=*', '--allow-addons']
  const denied = await operator.read(await operator.start(db1, [], { command: [...confined, 'app.mjs'] }), saying('it needs --allow-net'))
  const command = [...confined, ...pasted(denied, /needs (--[\w-]+)/), 'app.mjs']
  const small = await operator.start(db1, [], { command, nodeFlags: ['--max-old-space-size=128'] })
  const large = await operator.read(small, saying('too many operations for the supervisor'))
  const [, ...nodeFlags] = pasted(large.replace('=MB', '=1024'), /with '(node .*?)'/)
  await (await operator.start(db1, [], { command, nodeFlags })).prints(/has/)
  await operator.start(db2, [], { command, nodeFlags })
  await operator.takeOver({ db: 'batch by db1' })
})
