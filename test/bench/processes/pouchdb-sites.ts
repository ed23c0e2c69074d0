import type { EventEmitter } from 'node:events'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { batchSize } from './sites.ts'
import type { Sites } from './sites.ts'

interface Doc { _id: string, _rev?: string, _deleted?: true, value?: string }
type Running = EventEmitter & Promise<unknown> & { cancel (): void }

/** As much of PouchDB as is used here. */
interface Pouch {
  info (): Promise<unknown>
  put (doc: Doc): Promise<unknown>
  bulkDocs (docs: Doc[]): Promise<Array<{ error?: unknown }>>
  allDocs (options: object): Promise<{ rows: Array<{ id: string, value: { rev: string }, doc: Doc }> }>
  compact (): Promise<unknown>
  changes (options: object): Running
  replicate: { to (target: Pouch, options: object): Running }
  close (): Promise<void>
}

/** `installed`: the directory with its `node_modules`. One database calls the other directly, without HTTP. */
export async function pouchdbSites (location: string, installed: string): Promise<Sites> {
  const PouchDB = createRequire(join(installed, 'package.json'))('pouchdb-node') as new (location: string) => Pouch
  const source = new PouchDB(join(location, 'source'))
  const target = new PouchDB(join(location, 'target'))
  await Promise.all([source.info(), target.info()])
  const running: Running[] = []

  const bulk = async (docs: Doc[]): Promise<void> => {
    const failed = (await source.bulkDocs(docs)).find(({ error }) => error !== undefined)
    if (failed !== undefined) throw new Error(`PouchDB has refused a write: ${JSON.stringify(failed)}`)
  }
  const disconnect = async (): Promise<void> => {
    for (const each of running.splice(0)) {
      each.cancel()
      await each
    }
  }

  return {
    write: (entries) => bulk(entries.map(({ key, value }) => ({ _id: key, value }))),
    async remove (keys) {
      const { rows } = await source.allDocs({ keys })
      await bulk(rows.map(({ id, value }) => ({ _id: id, _rev: value.rev, _deleted: true })))
    },
    async put ({ key, value }) { await source.put({ _id: key, value }) },
    // A write has its revision when it resolves.
    async settle () { await source.info() },
    async collect () { await source.compact() },
    async copy () { await source.replicate.to(target, { batch_size: batchSize }) },
    disconnect,
    async follow (onKey) {
      const replication = source.replicate.to(target, { batch_size: batchSize, live: true })
      running.push(replication, target.changes({ live: true, since: 0 }).on('change', ({ id }: { id: string }) => { onKey(id) }))
      await once(replication, 'paused')
    },
    async * read (site) {
      const { rows } = await ({ source, target })[site].allDocs({ include_docs: true })
      for (const { id, doc } of rows) yield [id, doc.value!]
    },
    async close () {
      await disconnect()
      await Promise.all([source.close(), target.close()])
    }
  }
}
