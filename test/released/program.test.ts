/** The node and the placeholders of a program that ran under `quorum-level run` when its machine was killed. */
import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import { root } from '../support/folders.ts'
import { commandPath, plainEntries, Started } from '../support/program/machines.ts'
import { statusWhen } from '../support/program/status.ts'
import { unpack } from '../support/released-fixtures.ts'
import {
  fileFlags, monitorIn, programEnvironment, runWords, storedDirectories, storeProgram, storeStoppedProgram
} from '../support/released-program.ts'
import { scenesOf } from '../support/released-scenes.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed, releases } from '../support/releases.ts'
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
  const start = (words: string[], command = commandPath()) => new Started(t, [process.execPath, command, ...words], cwd, programEnvironment)
  for (const path of Object.keys(storedDirectories)) t.match(String(await plainEntries(join(cwd, path))), /is-replicated/, `a plain LevelDB refuses ${path}`)

  const adopt = start(['adopt', '../a', '--name', 'a', '--json'])
  t.equal(await adopt.exited, 0, adopt.stderr)
  t.equal(JSON.parse(adopt.stdout).cluster, cluster, 'the adoption counts as finished')

  const assertReads = async (version: string, command?: string): Promise<void> => {
    const supervisor = start(await runWords(READER), command)
    const [line] = await supervisor.prints(/^\{.*\}$/m)
    t.deepEqual(JSON.parse(line), { ...storedDirectories, 'dbs/destroyed': 'missing' }, `${version} has the data`)
    await supervisor.stop()
  }
  await assertReads('this version')
  for (const path of ['data', 'dbs/old']) t.ok(readdirSync(join(cwd, path, 'tables-before-adoption')).some(name => name.endsWith('.ldb')))
  for (const path of Object.keys(storedDirectories)) {
    const copy = join(directory, 'copies', path)
    cpSync(join(cwd, path), copy, { recursive: true })
    await ClassicLevel.repair(copy).catch(() => {})
    t.match(String(await plainEntries(copy)), /is-replicated/, `a plain LevelDB cannot repair ${path}`)
  }
  await assertReads(OLDEST_MIXED, commandPath(releasedSource(releaseNamed(OLDEST_MIXED))))
  await assertReads('this version, again,')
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

async function assertStaysStopped (t: Test, directory: string) {
  const cwd = join(directory, 'app')
  const start = (words: string[]) => new Started(t, [process.execPath, commandPath(), ...words], cwd, programEnvironment)
  rmSync(join(cwd, 'key.txt'))
  const words = await runWords(`console.log('key:', fs.readFileSync('key.txt', 'utf8')); ${READER}`, fileFlags)
  const supervisor = start(words)
  const { program } = await statusWhen({ monitor: monitorIn(words) }, ({ program }) => program?.state === 'stopped')
  t.equal(supervisor.program, 0, 'the stop still holds')
  t.equal(program?.pinnedTo, 'a', 'and so does the pin')

  const starting = start(['program', 'start', monitorIn(words), '--yes'])
  t.equal(await starting.exited, 0, starting.stderr)
  t.equal((await supervisor.prints(/^key: (.*)$/m))[1], 'größer', 'the cluster has the file')
  t.deepEqual(JSON.parse((await supervisor.prints(/^\{.*\}$/m))[0]), { ...storedDirectories, 'dbs/destroyed': 'missing' })
}

for (const release of releases.filter(release => scenesOf(release).includes('stopped'))) {
  test(`a stopped program of ${release.name} keeps its stop, its pin and its file`, { timeout }, async (t) => {
    await assertStaysStopped(t, unpack(t, release, 'stopped').scene.directory)
  })
}

test('a stopped program of this version keeps its stop, its pin and its file', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  await storeStoppedProgram(root, directory)
  await assertStaysStopped(t, directory)
})
