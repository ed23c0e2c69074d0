/** The advice of `adopt` works as printed. */
import { renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Saying } from '../../../support/program/advice.ts'
import { adviceTest, pasted, saying } from '../../../support/program/advice.ts'

adviceTest('a first adoption, slip by slip', async (operator, t) => {
  const { db1 } = operator
  const directories = ['data', 'one/shop', 'many/a', 'many/link', 'my db', 'data/nested']
  await operator.fill(...directories)
  renameSync(join(db1.home, 'many/link'), join(db1.home, 'elsewhere'))
  symlinkSync('../elsewhere', join(db1.home, 'many/link'))
  operator.write('a.json', 'b.json')
  writeFileSync(join(db1.home, 'large'), Buffer.alloc(2 ** 20 + 1))

  const hint = await operator.refusal(db1.start(['adopt', '--level', 'data']), saying("The program's own follow --level"))
  const [, directory = '', ...flags] = pasted(hint, /--level: (adopt .*?)\.\s/)
  const adopt = (...more: string[]) => db1.start(['adopt', directory, '--name', 'db1', ...more])
  const slip = (message: Saying, ...more: string[]): Promise<string> => operator.refusal(adopt(...flags, ...more), message)

  await operator.refusal(adopt(), saying("Declare the program's directories with"))
  await operator.refusal(db1.start(['adopt', directory, '--name', '', ...flags]), saying('--name is empty'))
  const contains = saying('is no Level directory, but contains one')
  flags.push(...pasted(await slip(contains, '--level', 'one'), /Declare that with (.*), or all/))
  flags.push(...pasted(await slip(contains, '--level', 'many'), /in the folder with (.*)/))
  const link = await slip(saying('is a link in a replicated folder'))
  t.match(link, /gone after each takeover/)
  flags.push(...pasted(link, /with (--level) or/), ...pasted(link, /(\S+) is a link/))
  const named = pasted(await slip(saying('cannot be the name of a'), '--level', 'my db'), /: (--level NAME=PATH)/)
  flags.push(...named.map(word => word.replace('NAME', 'mine').replace('PATH', 'my db')))
  await slip(saying('--file takes no pattern'), '--file', '*.json')
  flags.push('--file', 'a.json', '--file', 'b.json')
  await slip(saying('--file takes a regular file'), '--file', 'large')
  const whole = await slip(saying('covers the whole working directory'), '--local', '.')
  flags.push(...pasted(whole, /like (.*)\. Whatever --local covers is gone after each takeover/))
  flags.push(...pasted(await slip(saying('it is a Level directory of its own')), /so add (.*)/))

  const empty = pasted(await slip(saying('holds no LevelDB'), '--level', 'later'), /add (--.*)/)
  const unwritten = pasted(await slip(saying('has yet to write it'), '--file', 'later.json'), /add (--.*)/)
  t.same(empty, unwritten)
  flags.push('--level', 'later', '--file', 'later.json')
  const adopted = await operator.read(adopt(...flags, ...empty), saying("Give 'quorum-level run' this on every machine"))
  operator.site.cluster = pasted(adopted, /every machine: --cluster (.*)/)[0] as string

  // The other machines need nothing but `run`.
  await operator.refusal(db1.start(['adopt', '../second', ...flags]), saying("To add a machine, only start 'run'"))
  operator.flags = flags
  operator.install({ directories: [...directories, 'later'], files: ['a.json', 'b.json'], code: "fs.writeFileSync('a.log', '')" })
  await operator.takeOver({
    ...Object.fromEntries(directories.map(path => [path, `${path} by db1`])), later: 'db1', 'a.json': 'a.json', 'b.json': 'b.json'
  })
})

adviceTest('the flags for files give up no Level directory, and the status lists what they give up', async (operator, t) => {
  const { db1, db2 } = operator
  const directories = ['state/users', 'state/shop/orders']
  const kept = ['state/id.key', 'state/shop/id.key', "state/it's mine"]
  const lost = ['state/shop/cache.json', 'state/thumbs/1']
  await operator.fill(...directories, 'cache/index', 'old')
  operator.write(...kept, ...lost)
  operator.flags = ['--level-folder', 'state', '--local', 'cache']
  const adopt = () => db1.start(['adopt', db1.directory, '--name', 'db1', ...operator.flags])

  const message = await operator.refusal(adopt(), saying('The next machine would lack these files'))
  t.match(message, /gone after each takeover/)
  const lineOf = (path: string): string => message.split('\n').find(line => line.includes(`./${path}: `)) ?? ''
  const [asFile, asLocal] = [saying('if the program writes it whole'), saying('} if it may be lost')]
  for (const path of kept) operator.flags.push(...pasted(lineOf(path), new RegExp(`add (--file .*) ${asFile.phrase}`)))
  for (const path of lost) operator.flags.push(...pasted(lineOf(path), new RegExp(`(--local .*)${asLocal.phrase.slice(1)}`)))
  const adoption = adopt()
  t.equal(await adoption.exited, 0)
  t.match(adoption.stderr, /not replicated, so they are gone after each takeover:\n {2}\S+app\/cache\/index\n {2}\S+app\/old\n$/)
  await db1.adopt([])

  // A later directory in a folder of files is replicated too.
  operator.install({ directories: [...directories, 'state/thumbs/db'], files: [...kept, ...lost] })
  await operator.takeOver({
    ...Object.fromEntries(directories.map(path => [path, `${path} by db1`])),
    'state/thumbs/db': 'db1',
    ...Object.fromEntries([...kept.map(path => [path, path]), ...lost.map(path => [path, null])])
  })
  const { stdout } = await db2.command(['status', db2.monitor])
  t.match(stdout.replaceAll(/\s+/g, ' '), /Not replicated, and gone after each takeover: \.\/cache, \.\/state\/shop\/cache\.json, \.\/state\/thumbs\/\*/)
})

adviceTest('a file is added after the adoption', async operator => {
  const { db1, db2 } = operator
  await operator.adopt()
  operator.write('my key')
  const file = ['--file', 'key=my key']
  await operator.refusal(db1.start(['adopt', db1.directory, ...operator.flags, ...file]), saying("give --file to 'run' on every machine"))
  operator.install({ files: ['my key'] })
  await operator.startAll()

  const added = await operator.read(await operator.start(db2, file), saying('the right copy: quorum-level put'))
  await operator.type(/the right copy: (.*)/.exec(added)?.[1] ?? '')
  const lacking = await operator.read(await operator.start(db2), saying('a file that is not declared here'))
  operator.flags.push(...pasted(lacking, /add (--file \S+?)\. /).map(word => word.replace('PATH', 'my key')))
  await operator.start(db1)
  await operator.stop(db2)
  await operator.takeOver({ db: 'db by db1', 'my key': 'my key' })
})
