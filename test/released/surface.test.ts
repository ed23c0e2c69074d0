/** Programs that were written for the first release. */
import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import { releasedSource } from '../support/released.ts'

const timeout = 120_000

test('what the first release gives to a program is there, and its programs compile', { timeout }, async (t) => {
  // Those that its types were tested with, beside the source of this version.
  const programs = resolve('.tmp/released-programs')
  rmSync(programs, { recursive: true, force: true })
  mkdirSync(programs, { recursive: true })
  cpSync(join(releasedSource(), 'test/types'), join(programs, 'test/types'), { recursive: true })
  // One of them names all options that there are.
  const options = join(programs, 'test/types/options.ts')
  writeFileSync(options, readFileSync(options, 'utf8').replace('Required<ReplicatorOptions>', 'ReplicatorOptions'))
  for (const name of ['index.ts', 'lib', 'node_modules']) symlinkSync(resolve(name), join(programs, name))

  const errors = await promisify(execFile)('tsc', ['-p', 'test/released', '--singleThreaded']).then(() => '', ({ stdout }) => stdout)
  t.equal(errors, '', 'no error of types')
})

test('each entry point and each option of the first release is there', { timeout }, async (t) => {
  const read = (path: string): string => readFileSync(join(releasedSource(), path), 'utf8')
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as { exports: object }
  for (const entry of Object.keys((JSON.parse(read('package.json')) as { exports: object }).exports)) t.ok(entry in exports, entry)

  const [, options = ''] = /export interface ReplicatorOptions \{(.*?)\n\}/s.exec(read('lib/options/options.ts')) ?? []
  const names = [...options.matchAll(/^ {2}(\w+)\?:/gm)].map(([, name]) => name as string)
  t.ok(names.includes('minConsensus'), `${names.length} options`)
  const db = new MemoryLevel()
  const replicator = Replicator(db, Object.fromEntries(names.map((name) => [name, undefined])))
  await replicator.ready()
  await replicator.close()
  await db.close()
})
