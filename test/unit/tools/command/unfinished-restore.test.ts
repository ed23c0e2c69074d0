/** What `serve` and an embedded node make of the directory of a `restore` that has died at any step. */
import fs from 'node:fs'
import { join } from 'node:path'
import { PassThrough } from 'node:stream'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { commands } from '../../../../bin/commands.ts'
import { Replicator } from '../../../../index.ts'
import { archive, restore, restoreIfEmpty } from '../../../../lib/add-ons/archive/index.ts'
import { run } from '../../../../lib/tools/command/run.ts'
import { refuseUnfinishedRestore } from '../../../../lib/tools/command/serve/unfinished-restore.ts'
import { runCommand } from '../../../support/run-command.ts'
import { tempDirectory } from '../../../support/toolkit.ts'
import { alone } from '../../add-ons/archive/one-node.ts'

const timeout = 120_000
const MARKER = 'quorum-level-restoring'

const isServed = (directory: string): Promise<boolean> => refuseUnfinishedRestore(directory).then(() => true, () => false)

async function embed (
  directory: string, work?: (replicator: Replicator<any>) => Promise<unknown>
): Promise<{ keys: string[] | string, warnings: string }> {
  const warnings: string[] = []
  const db = new ClassicLevel(directory)
  const logger = { debug () {}, info () {}, warn: (text: string) => warnings.push(text), error () {} }
  const replicator = Replicator(db, { logger })
  await replicator.ready()
  await work?.(replicator)
  const keys = await db.keys().all().catch(error => error.code as string)
  await db.close()
  return { keys, warnings: warnings.filter(text => text.includes('restore')).join() }
}

test('an unfinished restore is refused until anybody has finished it', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const [folder, whole, unopened] = [join(root, 'backup'), join(root, 'whole'), join(root, 'unopened')]
  const source = alone(t)
  const backup = archive(source.replicator, folder)
  for (const key of 'ab') await source.db.put(key, '1').then(() => backup.flush())
  await backup.close()
  const copyOf = (directory: string): string => {
    const copy = fs.mkdtempSync(join(root, 'copy'))
    fs.cpSync(directory, copy, { recursive: true })
    return copy
  }

  fs.mkdirSync(unopened)
  fs.writeFileSync(join(unopened, MARKER), '')
  const states = [['before the opening', unopened]]
  // A copy at each step of the progress bar is what a kill would leave there.
  const write = (text: string): boolean => {
    const [phase] = /checking|restoring/.exec(text) ?? []
    if (phase !== undefined) states.push([phase, copyOf(whole)])
    return true
  }
  const stderr = Object.assign(new PassThrough(), { isTTY: true, write })
  t.equal(await run(commands, ['restore', folder, whole], { stdout: new PassThrough(), stderr }), 0)
  t.equal(new Set(states.map(([phase]) => phase)).size, 3)

  const finishers: Record<string, (directory: string) => Promise<unknown>> = {
    'the command': directory => runCommand(['restore', folder, directory]),
    'a plain program': async directory => {
      const into = new ClassicLevel(directory)
      await restore({ folder, into }).finally(() => into.close())
    },
    'an embedded node': async directory => {
      t.equal((await embed(directory)).keys, 'LEVEL_INCOMPLETE')
      t.notOk(await isServed(directory), 'a start alone does not finish it')
      await embed(directory, into => restoreIfEmpty({ folder: copyOf(folder), into }))
    }
  }
  for (const [phase = '', state = ''] of states) {
    t.notOk(await isServed(state), phase)
    for (const [name, finish] of Object.entries(finishers)) {
      const directory = copyOf(state)
      await finish(directory)
      t.notOk(fs.existsSync(join(directory, MARKER)), `${phase}, finished by ${name}`)
      t.deepEqual(await embed(directory), { keys: ['a', 'b'], warnings: '' })
    }
  }
  const [, half = ''] = states.find(([phase]) => phase === 'restoring') ?? []
  t.match((await runCommand(['dump', half])).stderr, /only a part/)
  t.doesNotMatch((await runCommand(['dump', whole])).stderr, /only a part/)
  const served = await runCommand(['serve', unopened])
  t.match(`${served.code} ${served.stderr}`, /^2 .*has not finished.*repeat 'quorum-level restore'.*LEVEL_INCOMPLETE/)

  t.equal((await runCommand(['restore', folder, whole])).code, 2)
  t.notOk(fs.existsSync(join(whole, MARKER)), 'a refused restore marks nothing')
  // An earlier release or a client has finished it, or the command has died at its very end.
  fs.writeFileSync(join(whole, MARKER), '')
  t.ok(await isServed(whole))
  const unreadable = copyOf(whole)
  fs.writeFileSync(join(unreadable, 'CURRENT'), '')
  t.match(String(await refuseUnfinishedRestore(unreadable).catch(String)), /If it has finished, delete its file/)
  t.deepEqual(await embed(whole, replicator => replicator.db.clear()), { keys: [], warnings: '' })
  t.ok(await isServed(whole), 'also when its keys are gone later')
})
