/** Which processes outlast a full disk. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'tape'
import { compileText } from '../../../support/cluster/compile.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000

const program = `
  import { ClassicLevel } from 'classic-level'
  import { Replicator } from './index.ts'
  import { serve } from './lib/add-ons/serve/index.ts'
  const [directory, kind] = process.argv.slice(2)
  let isFull = kind === 'job that starts late'
  const unlessFull = async call => {
    if (isFull) throw new Error('IO error: 000003.log: No space left on device')
    return await call()
  }
  class Store extends ClassicLevel {
    _open (...args) { return unlessFull(() => super._open(...args)) }
    _batch (...args) { return unlessFull(() => super._batch(...args)) }
    _chainedBatch () {
      const batch = super._chainedBatch()
      const write = batch._write.bind(batch)
      return Object.assign(batch, { _write: options => unlessFull(() => write(options)) })
    }
  }
  const r = Replicator(new Store(directory), { name: 'nightly', secret: 'the secret of the members', log: 'store', writeTimeoutMs: 1000 })
  let hasFailed = false
  process.on('beforeExit', () => { process.exitCode = 0 })
  const onReady = () => {
    if (!hasFailed) return
    console.log('restarted')
    r.db.close()
  }
  if (kind !== 'job without a listener' && kind !== 'program with a late listener') r.on('ready', onReady)
  r.on('error', () => {
    if (r.status !== 'failed' || hasFailed) return
    hasFailed = true
    console.log('failed')
    if (!kind.endsWith('listener')) process.exitCode = 1
    if (kind === 'waiting program') r.once('ready', () => {})
    if (kind === 'program with a late listener') setTimeout(() => r.once('ready', onReady), 1200)
    if (kind === 'late server') setTimeout(() => serve(r, { clients: [{ secret: 'the secret of the clients' }] }), 1200)
    if (!kind.startsWith('job')) setTimeout(() => { isFull = false }, 1500).unref()
  })
  if (kind === 'server') await r.listen({ host: '127.0.0.1', port: 0 })
  if (!isFull) await r.ready()
  isFull = true
  r.db.put('key', 'value').catch(error => { console.error(error.code) })`

test('on a full disk, a job exits after its failure, and a node that is needed waits for room', { timeout }, async t => {
  const file = compileText(program)
  const kinds = [
    'job', 'job that starts late', 'job without a listener', 'server', 'late server', 'waiting program',
    'program with an early listener', 'program with a late listener'
  ]
  await Promise.all(kinds.map(async kind => {
    const args = [file, await tempDirectory(t), kind]
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: timeout / 2 })
    t.equal(stdout, kind.startsWith('job') ? 'failed\n' : 'failed\nrestarted\n', kind)
  }))
})
