/** The advice of `run` about its node, its archive and its cluster works as printed. */
import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { adviceTest, pasted, saying } from '../../../support/program/advice.ts'
import { APP, fill, plainEntries } from '../../../support/program/machines.ts'
import { eventually } from '../../../support/toolkit.ts'

const OTHER_ID = '0123456789abcdef'.repeat(2)
const WITHOUT_ARCHIVE = { env: { QUORUM_LEVEL_ARCHIVE: '' } }

adviceTest('a first start, slip by slip', async (operator, t) => {
  const { db1, site } = operator
  const [otherPort] = await freePorts(1)
  const [peer = ''] = site.peers
  const run = (...words: string[]) =>
    db1.start(['run', ...words, ...operator.flags, '--bind', '127.0.0.1', '--monitor', db1.monitor, '--json', '--', ...APP])
  const node = [db1.directory, '--port', String(otherPort)]
  await operator.fill('db')

  await operator.refusal(run(), saying("as given to 'adopt'"))
  await operator.refusal(db1.alone(), saying("or first run 'quorum-level adopt' on the machine with the data"))
  await operator.refusal(db1.join({}, OTHER_ID), saying('holds a real LevelDB, whose writes the cluster may lack'))
  await db1.adopt(operator.flags)

  const withoutId = await operator.refusal(db1.join({}, ''), saying('Give --cluster the id that'))
  const again = await operator.type(/'(adopt DIR)'/.exec(withoutId)?.[1]?.replace('DIR', db1.directory) ?? '')
  site.cluster = pasted(again, /--cluster (.*)/)[0] as string
  const wrongId = await operator.refusal(db1.join({}, OTHER_ID), saying('but --cluster says'))
  t.same(pasted(wrongId, /give every machine (--cluster \w+)/), ['--cluster', site.cluster])
  const name = pasted(await operator.refusal(run(...node, '--name', 'other'), saying('belongs to the node')), /add (--name \w+)/)
  const misplaced = run(...node, peer, ...name, '--cluster', site.cluster)
  const port = pasted(await operator.read(misplaced, saying('but the peers have')), /add (--port \d+)/)
  await misplaced.stop()
  t.same([...name, ...port], ['--name', 'db1', '--port', peer.split(':')[1]], 'these are the flags of each later start')

  const missing = await operator.refusal(db1.join(WITHOUT_ARCHIVE), saying('Add --archive FOLDER'))
  await operator.start(db1, pasted(missing, /or (--archive \S+) if/), WITHOUT_ARCHIVE)
  await operator.takeOver()
})

adviceTest("the program's own backup becomes an archive, which is restored and adopted", async (operator, t) => {
  const { db1, db2, db3, site } = operator
  await operator.adopt()
  operator.install({ code: "await fs.promises.cp('db', '../copy', { recursive: true }).catch(() => {})" })
  const refused = await operator.read(await operator.start(db1), saying("Turn the program's own backup off"))
  await operator.type(/use '(quorum-level export.*?)'/.exec(refused)?.[1]?.replace('TARGET', '../exported') ?? '')
  t.same(await plainEntries(join(db1.home, '../exported/db')), { k: 'db', by: 'db1' })

  operator.install({})
  const flag = pasted(refused, /an (--archive)/)
  const answer = await operator.refusal(await operator.start(db1, [...flag, 'none']), saying('takes a folder or off'))
  const [folder = ''] = pasted(answer, /write (\S+)/)
  await (await operator.start(db1, [...flag, folder])).prints(/has/)
  await eventually(async () => (await db1.command(['verify', folder])).code === 0)

  for (const machine of [db1, db3]) {
    await operator.stop(machine)
    rmSync(machine.directory, { recursive: true })
  }
  await operator.type(`restore ${folder} ${db1.directory}`)
  const restored = await operator.refusal(db1.alone(), saying('If that is a restored backup'))
  const adopted = await operator.type(`${/run '(quorum-level adopt .*?)'/.exec(restored)?.[1]} --name db1`)
  site.cluster = pasted(adopted, /--cluster (.*)/)[0] as string

  // The second machine has made an adoption of its own by mistake, and then has a plain copy.
  await fill(join(db2.home, 'db'), { k: 'stale' })
  await db2.command(['adopt', '../mistake', '--level', 'db'])
  await operator.start(db1)
  await operator.refusal(await operator.start(db2), saying('was adopted into another cluster'))
  renameSync(join(db2.home, 'db'), join(db2.home, '../moved'))
  await fill(join(db2.home, 'db'), { k: 'stale' })
  await operator.refusal(await operator.start(db2), saying('holds a real LevelDB, whose writes the cluster may lack'))
  renameSync(join(db2.home, 'db'), join(db2.home, '../renamed'))
  await operator.takeOver()
})

adviceTest('a node of serve is not taken for an adoption', async operator => {
  const { db1 } = operator
  const [port] = await freePorts(1)
  mkdirSync(db1.directory)
  const served = db1.start(['serve', db1.directory, '--name', 'db1', '--bind', '127.0.0.1', '--port', String(port), '--monitor', 'off'])
  await served.prints(/serves/)
  await served.stop()
  await operator.refusal(db1.alone(), saying("This cluster was not made by 'adopt'"))
  renameSync(db1.directory, `${db1.directory}-of-serve`)
  await operator.adopt()
  await operator.takeOver()
})
