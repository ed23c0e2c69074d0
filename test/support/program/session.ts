/** The supervisor's end of a program's connection, in the test's own process. */
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import type { Test } from 'tape'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import type { AnyLevel } from '../../../lib/base/any-level.ts'
import { Currency } from '../../../lib/replicator/kernel/currency.ts'
import { requireKernel } from '../../../lib/replicator/kernel/kernel.ts'
import { BYTES, catalogKeys } from '../../../lib/run/catalog.ts'
import { Layout } from '../../../lib/run/declarations.ts'
import { Directories } from '../../../lib/run/directories.ts'
import { LocalReads } from '../../../lib/run/local-reads.ts'
import type { Options } from '../../../lib/run/preload/ranges.ts'
import { classicRange } from '../../../lib/run/preload/ranges.ts'
import type { DecodedItem, Item } from '../../../lib/run/protocol.ts'
import { calls, decodeFrame, encodeFrame, forms, frameSplitter, replies } from '../../../lib/run/protocol.ts'
import { ProgramSession, SharedState } from '../../../lib/run/session.ts'
import { readDeclarations } from '../../../lib/tools/command/program/flags.ts'
import { cluster, defer, eventually, tempDirectory } from '../toolkit.ts'

export const ID = '0123456789abcdef'
export const DB = 1
const log = { write () {} }

/** Makes `db` a cluster that has adopted the empty folder `dbs`. */
export async function adopted (t: Test, db: AnyLevel): Promise<{ folder: string, prepare: (db: AnyLevel) => Promise<Directories> }> {
  const home = await tempDirectory(t)
  const folder = join(home, 'dbs')
  const layout = await Layout.resolve(readDeclarations({ level: [], 'level-folder': [folder], file: [], local: [] }), join(home, 'node'))
  await db.batch([{ type: 'put', key: catalogKeys.id, value: ID }, { type: 'put', key: catalogKeys.declared('dbs'), value: 'folder' }])
  return { folder, prepare: db => Directories.prepare(db, layout, log) }
}

/** A session on a term of three nodes, with the directory `dbs/a` open. */
export async function openSession (t: Test, options = {}) {
  const { a, b, board } = await cluster(t, { minConsensus: 1, ...options })
  const stop = new AbortController()
  const db = await new Promise<AnyLevel>(resolve => {
    const active = runActive(a.replicator, 'program', async (signal, term) => {
      resolve(term.open(BYTES))
      await eventually(() => signal.aborted)
    }, { signal: stop.signal })
    defer(t, () => Promise.allSettled([active, stop.abort()]))
  })
  const { folder, prepare } = await adopted(t, db)
  const waiting = new Map<number, { items: DecodedItem[], resolve: (items: DecodedItem[]) => void }>()
  const receive = frameSplitter(frame => {
    const { type, id, items } = decodeFrame(frame)
    const pending = waiting.get(id)
    pending?.items.push(...items)
    if (type !== replies.part) pending?.resolve(pending.items)
  })
  const socket = new Duplex({ read () {}, write (chunk, _, done) { receive(chunk); done() } })
  const shared = new SharedState(() => {})
  const kernel = requireKernel(a.replicator)
  // Every third read takes the path of a node without a lease.
  let asked = 0
  const currency = new Currency(a.db)
  const reads = new LocalReads(db, kernel, { isCurrent: keys => asked++ % 3 !== 0 && currency.isCurrent(keys), lease: (...args) => currency.lease(...args) })
  const session = new ProgramSession(socket, { db, store: a.db as never, reads, directories: await prepare(db), log, released: async () => {}, files: null as never, onOpened () {} }, shared)
  defer(t, () => { session.disconnect() })
  const ask = (type: number, ...items: Item[]): Promise<DecodedItem[]> => new Promise(resolve => {
    socket.push(encodeFrame(type, waiting.set(waiting.size + 1, { items: [], resolve }).size, items))
  })
  const call = async (type: number, ...items: Item[]): Promise<string[]> => (await ask(type, ...items)).map(String)
  /** Opens an iterator, reads its keys and values as one text, and closes it, without waiting for any reply. */
  let handle = 100
  const scan = async (range: Options): Promise<string> => {
    const [iterator, { items }] = [++handle, classicRange(range)]
    void ask(calls.snapshot, DB, iterator, undefined, ...items)
    const page = ask(calls.page, DB, iterator, ...items, forms.text, forms.text, 1e6)
    void ask(calls.close, DB, iterator)
    return String((await page)[2])
  }
  await call(calls.open, join(folder, 'a'), 'a', DB, true, false, false)
  const cutOff = (): Promise<unknown> => {
    board.unplug(a.port)
    defer(t, () => board.plug(a.port))
    return eventually(() => !kernel.hasLease)
  }
  return { ask, call, scan, folder, shared, cutOff, reads, db, root: a.db, other: b.db }
}
