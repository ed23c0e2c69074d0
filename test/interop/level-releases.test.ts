/** Imitates future releases of Level that keep the documented behaviour, and change a private one that we use. */
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import test from 'tape'
import { compileText } from '../support/cluster/compile.ts'
import { tempDirectory } from '../support/toolkit.ts'

const timeout = 300_000

const arrayCopies = ['abstract-level.js', 'this._batch(privateOperations, options)', 'this._batch(privateOperations, { ...options })']
const chainCopies = ['abstract-chained-batch.js', 'this._write(options)', 'this._write({ ...options })']
const handleRenamed = ['classic-level/index.js', "Symbol('context')", "Symbol('handle')"]
const locationField = [
  ['classic-level/index.js', 'get location ()', 'get unused ()'],
  ['classic-level/index.js', 'this[kLocation] = location', 'this.location = this[kLocation] = location']
]
const releases = [
  { name: 'batch() copies its options', edits: [arrayCopies], isGuarded: true },
  { name: 'write() copies its options', edits: [chainCopies], isGuarded: true },
  { name: 'the handle has another name', edits: [handleRenamed], isGuarded: true },
  { name: 'location is a field', edits: locationField, isGuarded: true },
  { name: 'both of those', edits: [handleRenamed, ...locationField], isGuarded: false }
]

const preload = `
  const { prototype } = require('node:module')
  const { _compile } = prototype
  globalThis.edited = 0
  prototype._compile = function (source, path, ...rest) {
    for (const [file, before, after] of JSON.parse(process.env.EDITS)) {
      if (!path.endsWith(file) || !source.includes(before)) continue
      source = source.replace(before, after)
      globalThis.edited++
    }
    return _compile.call(this, source, path, ...rest)
  }`

const program = `
  import { ClassicLevel } from 'classic-level'
  import { Replicator } from './index.ts'
  import { writeStateOf } from './lib/database/batches.ts'
  const warnings = []
  const db = new ClassicLevel(process.argv[2])
  const node = Replicator(db, { logger: { debug () {}, info () {}, error () {}, warn: text => warnings.push(text) } })
  await node.ready()
  await db.put('key', 'kept')
  const outcomes = await Promise.allSettled([
    node.transaction(async tx => { await tx.put('key', 'aborted'); throw new Error('abort') }),
    db.put('key', 'put', { ifValue: 'other' }),
    db.batch().put('key', 'chained', { ifValue: 'other' }).write(),
    db.batch().put('key', 'kept', { ifValue: 'kept' }).write()
  ])
  console.log(JSON.stringify({
    edited: globalThis.edited,
    outcomes: outcomes.map(({ status }) => status),
    value: await db.get('key'),
    isGuarded: writeStateOf(db).guard != null,
    hasWarned: warnings.some(text => text.includes('not a known version of classic-level'))
  }))
  await db.close()`

test('a node works on such a release, or warns', { timeout }, async t => {
  const [directory, file] = [await tempDirectory(t), compileText(program)]
  await writeFile(join(directory, 'preload.cjs'), preload)
  for (const { name, edits, isGuarded } of releases) {
    const env = { ...process.env, EDITS: JSON.stringify(edits) }
    const { stdout } = await promisify(execFile)(process.execPath, ['-r', './preload.cjs', file, name], { cwd: directory, env })
    const outcomes = ['rejected', 'rejected', 'rejected', 'fulfilled']
    t.deepEqual(JSON.parse(stdout), { edited: edits.length, outcomes, value: 'kept', isGuarded, hasWarned: !isGuarded }, name)
  }
})
