/** The advice about a pin works as printed. */
import type { Operator } from '../../../support/program/advice.ts'
import { adviceTest, pasted, saying } from '../../../support/program/advice.ts'
import { statusWhen } from '../../../support/program/status.ts'

/** Runs each command that the message quotes. */
async function typeAll (operator: Operator, message: string): Promise<void> {
  for (const [, line = ''] of message.matchAll(/'(quorum-level .*?)'/g)) await operator.type(line)
}

adviceTest('a --file that is appended to, or is too large, becomes --local', async (operator, t) => {
  const { db1, db2 } = operator
  operator.write('events.txt', 'large', 'dropped')
  operator.flags.push('--file', 'events.txt', '--file', 'large', '--file', 'dropped')
  await operator.adopt()
  const code = `await once(fs.createWriteStream('events.txt', { flags: 'a' }).end('more'), 'close')
    fs.writeFileSync('large', Buffer.alloc(2 ** 20 + 1))`
  operator.install({ files: ['events.txt'], code })
  const pinned = await operator.start(db1)
  operator.flags = ['--level', 'db']
  for (const cause of [saying('only replicates a file that is written whole'), saying('only replicates a readable file')]) {
    const message = await operator.read(pinned, cause)
    t.match(message, new RegExp(`${saying('in place of its --file').phrase}.*gone after each takeover`))
    t.match(message, new RegExp(saying('quorum-level del NODE').phrase))
    await typeAll(operator, message)
    operator.flags.push(...pasted(message, /with (--local .*) in place/))
  }
  // An operator who has left a --file out is offered the same commands.
  const restarted = await operator.start(db1)
  const lacking = await operator.read(restarted, saying('a file that is not declared here'))
  t.match(lacking, /--file dropped=PATH/)
  await typeAll(operator, lacking)
  await operator.takeOver({ db: 'db by db1', 'events.txt': null })
  t.same([restarted.events('pinned'), (await statusWhen(db2, ({ program }) => program)).program?.pinnedTo], [[], null])
})

adviceTest('the flags in the log lift a pin', async (operator, t) => {
  const { db1 } = operator
  await operator.adopt()
  const code = `for (const name of ['a', 'b']) {
      fs.mkdirSync(name, { recursive: true })
      fs.writeFileSync(name + '/db', name)
    }
    fs.appendFileSync('my events', 'more')`
  operator.install({ files: ['a/db', 'b/db', 'my events'], code })
  const pinned = await operator.start(db1)
  await pinned.prints(/has/)
  for (const { message } of pinned.events('pinned')) {
    t.match(message, /gone after each takeover/)
    operator.flags.push(...pasted(message, /add (--.*?) if /))
  }
  await operator.start(db1)
  await operator.takeOver({ db: 'db by db1', 'a/db': 'a', 'b/db': 'b', 'my events': null })
})

adviceTest('a pin that no flag lifts is given up', async operator => {
  const { db1, db2, db3 } = operator
  await operator.adopt()
  const code = "process.on('SIGUSR2', () => { for (let i = 0; i < 30; i++) fs.writeFileSync(i + '.log', '') })"
  operator.install({ code })
  const [active, standby] = await operator.startAll()
  await active.signalProgram('SIGUSR2')
  const message = await operator.read(active, saying('no one flag covers that'))
  const lost = await operator.read(standby, saying('whose log names the flags that it needs'))
  const [line, same] = [message, lost].map(text => /run '(quorum-level .*?)'/.exec(text)?.[1])
  if (line !== same) throw new Error(`${line} differs from ${same}`)
  await operator.stop(db1)
  await statusWhen(db3, ({ program }) => program?.state === 'nowhere')
  await operator.type(`${line} --yes`, db3)
  operator.flags.push(...pasted(message, /like (--local .*?)\. /))
  await standby.prints(/has/)
  await operator.start(db1)
  await statusWhen(db3, ({ program }) => program?.canFailOver)
  await operator.takeOver({ db: 'db by db2' }, db2, db1)
})
