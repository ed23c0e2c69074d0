import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { defer, errorCode, tempDirectory } from '../../../support/toolkit.ts'
import { forwarding } from '../split-keys/transforming-stores.ts'
import { rejection } from '../trio.ts'

const timeout = 120_000
const silent = { debug () {}, info () {}, warn () {}, error () {} }

/** Makes one call on one file fail, until the returned function is called. Permissions would not stop root. */
function breakFile (path: string, call: 'open' | 'read'): () => void {
  const { open } = fs.promises
  const use = (method: typeof open): void => {
    fs.promises.open = method
    syncBuiltinESMExports()
  }
  use(async (...args) => {
    if (args[0] !== path) return await open(...args)
    if (call === 'open') throw Object.assign(new Error(`EACCES: denied, open '${path}'`), { code: 'EACCES', path })
    const read = () => Promise.reject(Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' }))
    return Object.assign(await open(...args), { read })
  })
  return () => { use(open) }
}

for (const kind of ['root', 'sublevel', 'forwarding']) {
  test(`${kind}: a start fails before LevelDB deletes an unreadable write-ahead log`, { timeout }, async t => {
    const store = new ClassicLevel(await tempDirectory(t))
    const root = kind === 'forwarding' ? forwarding(store) : store
    const db = kind === 'sublevel' ? root.sublevel('part') as unknown as ClassicLevel : root
    Replicator(db, { logger: silent }).on('error', () => {})
    defer(t, () => root.close())
    await db.put('key', 'value')
    await root.close()

    const log = join(store.location, fs.readdirSync(store.location).find(name => name.endsWith('.log')) as string)
    for (const [call, code] of [['open', 'EACCES'], ['read', 'EIO']] as const) {
      const repair = breakFile(log, call)
      const cause = String((await rejection(root.open()))?.cause)
      repair()
      t.ok(cause.includes(log) && cause.includes(code), `the error names the file and the cause: ${cause}`)
      t.ok(fs.existsSync(log), 'the file is still there')
    }
    await root.open()
    await db.open()
    t.equal(await db.get('key'), 'value')
  })
}

const failures = ['before', 'after', 'never']
const closings = { root: [...failures, 'after a read'], sublevel: failures, forwarding: failures }

for (const [kind, when] of Object.entries(closings).flatMap(([kind, all]) => all.map(when => [kind, when] as const))) {
  test(`${kind}: close() reports a failure of the store's own _close() (${when})`, { timeout }, async t => {
    const store = new ClassicLevel(await tempDirectory(t))
    const root = kind === 'forwarding' ? forwarding(store) : store
    const db = kind === 'sublevel' ? root.sublevel('part') as unknown as ClassicLevel : root
    const [close, get] = [Reflect.get(root, '_close'), Reflect.get(root, '_get')]
    const failure = new Error('EIO')
    let calls = 0
    Reflect.set(root, '_close', async () => {
      if (++calls > 1 || when === 'never') return await close.call(root)
      if (when === 'after') await close.call(root)
      if (when === 'after a read') await get.call(root, 'key', { keyEncoding: 'utf8' })
      throw failure
    })
    const warnings: string[] = []
    const warn = (...args: unknown[]): void => { warnings.push(JSON.stringify(args)) }
    const replicator = Replicator(db, { logger: { ...silent, warn } })
    defer(t, () => root.close())
    await db.put('key', 'value')

    const outcome = await root.close().then(() => [], ({ code, cause }) => [code, cause])
    t.deepEqual(outcome, when === 'never' ? [] : ['LEVEL_DATABASE_NOT_CLOSED', failure])
    t.equal(root.status, when === 'before' ? 'open' : 'closed')
    if (when !== 'before') t.equal(replicator.status, 'closed')
    t.deepEqual(warnings.map(text => text.includes('closing: Error: EIO')), when.startsWith('after') ? [true] : [])

    await root.open()
    await db.open()
    await db.put('later', 'value')
    t.equal(await db.get('key'), 'value')
    t.equal(await errorCode(root.close()), 'resolved')
    t.equal(calls, 2)
  })
}
