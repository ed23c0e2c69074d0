/** `--forward` while a supervisor of the last release runs the program. */
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { commandPath, site } from '../support/program/machines.ts'
import { statusWhen, untilStandbys } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'

const timeout = 600_000

test(`a forwarded port leads to a holder of ${OLDEST_MIXED}, before and after a term of this version`, { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  const [front, unused, target] = await freePorts(3)
  await db1.adopt()
  for (const machine of machines) {
    machine.install(`await new ClassicLevel('db').open()
      ;(await import('node:http')).createServer((_, reply) => reply.end('${machine.name}')).listen(${target}, '127.0.0.1', () => console.log('up'))`)
  }
  const ask = async (): Promise<string> => await (await fetch(`http://127.0.0.1:${front}`, { headers: { connection: 'close' } })).text()
  const old = db1.join({ executable })
  db3.join({ flags: ['--level', 'db', '--node-only', '--forward', `${front}:${target}`] })
  await old.prints(/up/)
  const current = db2.join({ flags: ['--level', 'db', '--forward', `${unused}:${target}`] })
  await statusWhen(db3, ({ program }) => program?.standbys.length)
  t.is(await ask(), 'db1')

  await old.stop()
  t.is(await ask(), 'db2')

  db1.join({ executable })
  await untilStandbys(db3, 1)
  await current.stop()
  t.is(await ask(), 'db1')
})
