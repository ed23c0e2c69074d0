/** The node and the placeholders of a program that ran under `quorum-level run` when its machine was killed. */
import { join } from 'node:path'
import type { Test } from 'tape'
import test from 'tape'
import { root } from '../support/folders.ts'
import { commandPath, plainEntries, Started } from '../support/program/machines.ts'
import { unpack } from '../support/released-fixtures.ts'
import { programEnvironment, runWords, storedDirectories, storeProgram } from '../support/released-program.ts'
import { scenesOf } from '../support/released-scenes.ts'
import { releases } from '../support/releases.ts'
import { tempDirectory } from '../support/toolkit.ts'

const timeout = 120_000

const READER = `
  const found = {}
  for (const path of ${JSON.stringify([...Object.keys(storedDirectories), 'dbs/destroyed'])}) {
    const db = new ClassicLevel(path, { createIfMissing: false })
    found[path] = await db.open().then(async () => Object.fromEntries(await db.iterator().all()), () => 'missing')
  }
  console.log(JSON.stringify(found))`

async function assertGoesOn (t: Test, directory: string, cluster: string) {
  const cwd = join(directory, 'app')
  const start = (words: string[]) => new Started(t, [process.execPath, commandPath(), ...words], cwd, programEnvironment)
  for (const path of Object.keys(storedDirectories)) t.match(String(await plainEntries(join(cwd, path))), /is-replicated/, `a plain LevelDB refuses ${path}`)

  const adopt = start(['adopt', '../a', '--name', 'a', '--json'])
  t.equal(await adopt.exited, 0, adopt.stderr)
  t.equal(JSON.parse(adopt.stdout).cluster, cluster, 'the adoption counts as finished')

  const [line] = await start(await runWords(READER)).prints(/^\{.*\}$/m)
  t.deepEqual(JSON.parse(line), { ...storedDirectories, 'dbs/destroyed': 'missing' })
}

for (const release of releases.filter(release => scenesOf(release).includes('program'))) {
  test(`a program of ${release.name} finds its directories`, { timeout }, async (t) => {
    const { scene, facts } = unpack<{ cluster: string }>(t, release, 'program')
    await assertGoesOn(t, scene.directory, facts.cluster)
  })
}

test('a program of this version finds its directories', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  await assertGoesOn(t, directory, await storeProgram(root, directory))
})
